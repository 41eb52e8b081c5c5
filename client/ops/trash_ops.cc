#include "client/ops/trash_ops.h"

#include <algorithm>
#include <utility>

#include "client/session/convert.h"

namespace cairn::client {

TrashOps::TrashOps(MasterCalls* master) : master_(master) {}

Result<std::vector<TrashEntry>> TrashOps::ListTrash(const Caller& caller, InodeId after) {
  proto::Reply reply;
  do {  // what belongs to others is passed over a part at a time
    proto::Request request;
    request.mutable_trash_list()->set_after(std::max(after.value(), reply.trash_list().next()));
    CAIRN_ASSIGN_OR_RETURN(reply, master_->CallAs(caller, std::move(request)));
  } while (reply.trash_list().entries().empty() && !reply.trash_list().end() && reply.trash_list().next() != 0);
  std::vector<TrashEntry> entries;
  for (const proto::TrashEntry& item : reply.trash_list().entries()) {
    entries.push_back({.inode = InodeId(item.inode()),
                       .path = item.path(),
                       .type = FromProto(item.type()),
                       .size = item.size(),
                       .owner = item.owner(),
                       .deleted_by = item.deleted_by(),
                       .deleted = FromProto(item.deleted()),
                       .expires = FromProto(item.expires()),
                       .parent = InodeId(item.parent())});
  }
  return entries;
}

Result<Entry> TrashOps::Undelete(const Caller& caller, InodeId inode, InodeId new_parent,
                                 const std::string& new_name) {
  proto::Request request;
  proto::UndeleteOp* op = request.mutable_undelete();
  op->set_inode(inode.value());
  op->set_new_parent(new_parent.value());
  op->set_new_name(new_name);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  Entry entry;
  entry.attr = FromProto(reply.entry().attr());
  return entry;
}

Status TrashOps::PurgeTrash(const Caller& caller, const std::vector<InodeId>& inodes) {
  proto::Request request;
  for (InodeId inode : inodes) request.mutable_trash_purge()->add_inodes(inode.value());
  return master_->CallAs(caller, std::move(request)).status();
}

}  // namespace cairn::client
