// Policies of directories.
#include <algorithm>
#include <bit>
#include <string>

#include "master/state/chunks/cold.h"
#include "master/state/ops/ops.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/mirrors.h"
#include "master/state/tenants/volumes.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr uint32_t kMaxScatterWidth = 1000;  // placing a chunk takes time in proportion to it

Status CheckPolicy(const proto::Policy& policy) {
  if (policy.replicas() > kMaxReplicas) {
    return {StatusCode::kInvalidArgument, "replicas is " + std::to_string(policy.replicas()) + ", at most " +
                                              std::to_string(kMaxReplicas) + " are possible"};
  }
  if (policy.replicas() != 0 && policy.write_quorum() > policy.replicas()) {
    return {StatusCode::kInvalidArgument, "a write quorum of " + std::to_string(policy.write_quorum()) +
                                              " does not fit " + std::to_string(policy.replicas()) +
                                              " replicas"};
  }
  const uint64_t bytes = policy.chunk_bytes();
  if (bytes != 0 && (!std::has_single_bit(bytes) || bytes < kMinChunkBytes || bytes > kMaxChunkBytes)) {
    return {StatusCode::kInvalidArgument, "chunk_bytes is " + std::to_string(bytes) +
                                              ": a power of two from " + std::to_string(kMinChunkBytes) +
                                              " to " + std::to_string(kMaxChunkBytes) + " is needed"};
  }
  if (policy.trash_seconds() > kMaxTrashSeconds) {
    return {StatusCode::kInvalidArgument,
            "deleted files are kept for at most " + std::to_string(kMaxTrashSeconds / 86400) + " days"};
  }
  if (policy.scatter_width() > kMaxScatterWidth) {
    return {StatusCode::kInvalidArgument, "scatter_width is " + std::to_string(policy.scatter_width()) +
                                              ", at most " + std::to_string(kMaxScatterWidth) + " is possible"};
  }
  constexpr uint64_t kMaxColdDays = 36'500;
  if (policy.cold().after_seconds() > kMaxColdDays * 86400 || policy.cold().storage_class().size() > 255)
    return {StatusCode::kInvalidArgument, "cold_after is at most " + std::to_string(kMaxColdDays) + " days, and cold_class 255 bytes"};
  const std::string& domain = policy.failure_domain();
  if (!domain.empty() && domain != "host" && domain != "server" && domain != "rack" && domain != "zone") {
    return {StatusCode::kInvalidArgument, "failure domain '" + domain + "': host, server, rack or zone are known"};
  }
  return Status::Ok();
}

bool IsEmpty(const proto::Policy& policy) {
  return policy.replicas() == 0 && policy.write_quorum() == 0 && policy.chunk_bytes() == 0 && policy.servers().empty() &&
         policy.failure_domain().empty() && policy.storage_class().empty() && !policy.has_trash_seconds() && !policy.has_scatter_width() &&
         !policy.has_cold();
}

}  // namespace

Status ApplySetPolicy(Context& c, const proto::SetPolicyOp& op) {
  const InodeId inode(op.inode());
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadDirectory(c.txn(), inode));
  if (!IsRoot(c.caller())) return {StatusCode::kNotPermitted, "only root sets policies"};
  proto::Policy policy = op.policy();
  policy.clear_servers();
  if (!policy.has_cold()) *policy.mutable_cold() = OwnPolicy(c.txn(), inode).value_or(proto::Policy()).cold();
  if (policy.cold().ByteSizeLong() == 0) policy.clear_cold();
  if (IsVolumeRoot(inode, record)) *policy.mutable_servers() = OwnPolicy(c.txn(), inode).value_or(proto::Policy()).servers();
  return StorePolicy(c, inode, policy);
}

Status StorePolicy(Context& c, InodeId inode, const proto::Policy& policy) {
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadDirectory(c.txn(), inode));
  CAIRN_RETURN_IF_ERROR(CheckPolicy(policy));
  if (policy.failure_domain() == "host" && FeatureLevel(c.txn()) < kHostDomainFeatureLevel) {
    return {StatusCode::kFailedPrecondition,
            "the failure domain 'host' needs feature level " + std::to_string(kHostDomainFeatureLevel) + ", and the cluster is at " +
                std::to_string(FeatureLevel(c.txn())) + ": upgrade all servers, then run `cairn feature-level raise`"};
  }
  if (policy.has_cold()) {
    if (FeatureLevel(c.txn()) < kColdFeatureLevel)
      return {StatusCode::kFailedPrecondition, "cold data needs feature level " + std::to_string(kColdFeatureLevel) +
                                                   ": upgrade all servers, then run `cairn feature-level raise`"};
    c.txn().Put(Family::kMeta, kColdUsedKey, "");
  }
  const std::string key = keys::Inode(inode);
  const auto stored = c.txn().Get(Family::kPolicies, key);
  const bool had = stored.has_value();
  proto::Policy before;
  if (had && !before.ParseFromString(*stored)) before.Clear();  // a damaged record can be replaced too
  if (IsEmpty(policy)) {
    c.txn().Delete(Family::kPolicies, key);
    if (had) c.ChangeCounters(0, 0, 0, -1);
  } else {
    Save(&c.txn(), Family::kPolicies, key, policy);
    if (!had) c.ChangeCounters(0, 0, 0, +1);
  }
  // An own W without an own N has to fit the N inherited.
  CAIRN_ASSIGN_OR_RETURN(const proto::PolicyResult result, GetPolicy(c.txn(), inode));
  if (policy.write_quorum() > result.effective().replicas()) {
    return {StatusCode::kInvalidArgument,
            "a write quorum of " + std::to_string(policy.write_quorum()) + " does not fit the " +
                std::to_string(result.effective().replicas()) + " replicas inherited"};
  }
  if (policy.cold().has_data_fragments() || result.effective().cold().after_seconds() != 0) CAIRN_RETURN_IF_ERROR(CheckCode(result.effective()));
  // The next stream would take a new ctime for a change of the target's own, and stop.
  const bool target = IsReadOnlyVolume(c.txn(), record.volume()) ||
                      std::ranges::any_of(SnapshotsOf(c.txn(), record.volume()), &proto::SnapshotRecord::received);
  if (!target) c.Touch(&record);
  SaveInode(&c.txn(), inode, record);
  c.effects().inodes.push_back(inode);
  c.effects().policies_changed.emplace_back(inode, before);
  *c.reply().mutable_policy() = result;
  return Status::Ok();
}

}  // namespace cairn::master
