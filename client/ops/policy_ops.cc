#include "client/ops/policy_ops.h"

#include <utility>

#include "client/session/convert.h"
#include "common/escape.h"

namespace cairn::client {

PolicyOps::PolicyOps(MasterCalls* master) : master_(master) {}

Result<SpaceUsage> PolicyOps::StatFs(InodeId inode) {
  proto::Request request;
  request.mutable_stat_fs()->set_inode(inode.value());
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallSystem(std::move(request)));
  const proto::StatFsResult& result = reply.stat_fs();
  return SpaceUsage{.total_bytes = result.total_bytes(),
                    .free_bytes = result.free_bytes(),
                    .available_bytes = result.available_bytes(),
                    .files = result.files(),
                    .files_free = result.files_free(),
                    .trash_bytes = result.trash_bytes()};
}

Result<TreeUsage> PolicyOps::GetUsage(const Caller& caller, InodeId directory, UsageQuery query) {
  proto::Request request;
  request.mutable_usage()->set_inode(directory.value());
  request.mutable_usage()->set_with_quotas(query.with_quotas);
  request.mutable_usage()->set_alone(query.alone);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  const proto::UsageResult& result = reply.usage();
  TreeUsage usage{.exact = result.exact(),
                  .bytes = result.bytes(),
                  .allocated_bytes = result.allocated_bytes(),
                  .files = result.files(),
                  .directories = result.directories(),
                  .counting = result.counting()};
  for (const proto::QuotaInfo& quota : result.quotas()) {
    usage.quotas.push_back({DecodeName(quota.path()), quota.limits().bytes(), quota.limits().inodes(),
                            quota.used_bytes(), quota.used_inodes(), InodeId(quota.inode())});
  }
  return usage;
}

Result<PolicyPair> PolicyOps::GetPolicy(const Caller& caller, InodeId directory) {
  proto::Request request;
  request.mutable_get_policy()->set_inode(directory.value());
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  return PolicyPair{FromProto(reply.policy().own()), FromProto(reply.policy().effective())};
}

Result<PolicyPair> PolicyOps::SetPolicy(const Caller& caller, InodeId directory, const Policy& own) {
  proto::Request request;
  request.mutable_set_policy()->set_inode(directory.value());
  *request.mutable_set_policy()->mutable_policy() = ToProto(own);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  return PolicyPair{FromProto(reply.policy().own()), FromProto(reply.policy().effective())};
}

}  // namespace cairn::client
