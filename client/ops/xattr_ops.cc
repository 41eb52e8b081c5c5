#include "client/ops/xattr_ops.h"

#include <utility>

#include "common/mutex.h"

namespace cairn::client {
namespace {

// Attributes that are made up by the master are not counted in has_xattrs.
bool IsVirtual(const std::string& name) {
  return name.starts_with("cairn.") || name.starts_with("user.cairn.");
}

}  // namespace

XattrOps::XattrOps(LeaseCache* cache, MasterCalls* master, LeaseGate* gate, CommitSender* commits)
    : cache_(cache), master_(master), gate_(gate), commits_(commits) {}

Result<std::string> XattrOps::GetXattr(const Caller& caller, InodeId inode, const std::string& name) {
  // security.capability is asked for before every write: without any attribute the answer is here.
  const auto known_absent = [&] {
    const auto view = cache_->Find(inode);
    return view && (view->has_xattrs ? view->absent_xattrs.Contains(name) : !IsVirtual(name));
  };
  const Status absent(StatusCode::kNoAttribute, name + ": no such attribute");
  if (known_absent() ||
      (name == kCapability && gate_->TakenForWriting(caller, inode, true) && known_absent()))
    return absent;
  CAIRN_RETURN_IF_ERROR(commits_->TellRights(inode));
  proto::Request request;
  request.mutable_get_xattr()->set_inode(inode.value());
  request.mutable_get_xattr()->set_name(name);
  Result<proto::Reply> reply = master_->CallAs(caller, std::move(request));
  if (!reply.ok()) return reply.status();
  return std::move(*reply->mutable_bytes()->mutable_value());
}

Result<std::vector<std::string>> XattrOps::ListXattr(const Caller& caller, InodeId inode) {
  if (const auto view = cache_->Find(inode); view && !view->has_xattrs) return std::vector<std::string>();
  proto::Request request;
  request.mutable_list_xattr()->set_inode(inode.value());
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  const auto& names = reply.list_xattr().names();
  return std::vector<std::string>(names.begin(), names.end());
}

Status XattrOps::SetXattr(const Caller& caller, InodeId inode, const std::string& name,
                          const std::string& value, uint32_t flags) {
  CAIRN_RETURN_IF_ERROR(commits_->TellRights(inode));
  proto::Request request;
  proto::SetXattrOp* op = request.mutable_set_xattr();
  op->set_inode(inode.value());
  op->set_name(name);
  op->set_value(value);
  op->set_flags(flags);
  return master_->CallAs(caller, std::move(request)).status();
}

Status XattrOps::RemoveXattr(const Caller& caller, InodeId inode, const std::string& name) {
  CAIRN_RETURN_IF_ERROR(commits_->TellRights(inode));
  proto::Request request;
  request.mutable_remove_xattr()->set_inode(inode.value());
  request.mutable_remove_xattr()->set_name(name);
  return master_->CallAs(caller, std::move(request)).status();
}

}  // namespace cairn::client
