#include "master/requests/queue_rules.h"

#include <algorithm>

#include "common/features.h"
#include "common/requests/request_traits.h"
#include "master/log/space_guard.h"
#include "master/requests/delete_ahead.h"
#include "master/requests/request_subject.h"
#include "master/runtime/options.h"
#include "master/runtime/scheduler.h"
#include "master/servers/usable_space.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/state/tenants/volumes.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr uint64_t kQueueRoomInodes = 16'384;  // four full queues
// Adding up the servers' space costs as much as a create.
constexpr uint64_t kRequestsPerSpaceCheck = 61;

}  // namespace

Result<bool> QueueRules::Admit(const Operation& operation, const proto::Request& request, Wait& wait) {
  if (!request.has_queued())
    return deps_.leases.written_directories().empty() || OthersHaveDrained(operation, request, wait);
  // In this order, since the changes before it may make its directory.
  if (Result<bool> turn = wait.had_turn ? true : AwaitTurn(operation, request, wait); !turn.ok() || !*turn)
    return turn;
  CAIRN_RETURN_IF_ERROR(CheckHeld(operation.session, request));
  return true;
}

Status QueueRules::CheckHeld(SessionId session, const proto::Request& request) const {
  if (!deps_.options.rules.Hold(ServiceRule::kQueueNeedsLease)) return Status::Ok();
  for (const uint64_t directory : request.queued().directories()) {
    // By the record: the table still has a lease whose revocation is on its way to the disk.
    const auto lease = WriteLeaseOf(deps_.meta, InodeId(directory));
    if (!lease || lease->session != session)
      return {StatusCode::kLeaseLost, "the mount has lost its lease on the directory"};
  }
  return Status::Ok();
}

Result<bool> QueueRules::AwaitTurn(const Operation& operation, const proto::Request& request, Wait& wait) {
  Session& session = *deps_.sessions.Find(operation.session);
  const uint64_t after =
      deps_.options.rules.Hold(ServiceRule::kQueueKeepsOrder) ? request.queued().after() : 0;
  if (after >= request.number()) return Status(StatusCode::kInvalidArgument, "a request follows a later one");
  if (session.in_flight.contains(after)) {
    session.queue_successors[after] = operation.id;
    // So that the tombstones of a whole batch are prepared together.
    if (request.has_unlink() && !std::exchange(wait.prepared, true)) {
      const InodeId parent(request.unlink().parent());
      const auto dentry = LoadDentry(deps_.meta, parent, request.unlink().name());
      if (dentry && deps_.leases.Writer(parent) == session.id)
        deps_.delete_ahead.Expect(session.id, InodeId(dentry->inode()));
    }
    return false;
  }
  if (after != 0 && after != session.queue_applied) {
    const auto before = StoredReply(deps_.meta, session.id, after);
    if (!before || before->status().code() != 0)
      return Status(StatusCode::kSequenceGap, "the change before this one was not made");
  }
  const InodeId parent(TraitsOf(request).targets.subject());
  if (deps_.leases.Writer(parent) != session.id) return wait.had_turn = true;
  // After these recalls the mount sends what it has, and asks anew.
  if (TraitsOf(request).Has(RequestTraits::kCreatesInode)) {
    const bool fits = request.number() % kRequestsPerSpaceCheck == 0 ? HasRoom(parent) : FitsQuotas(parent);
    if (!fits) deps_.broker.RecallAll(parent);
  }
  if (!CheckAllowed(parent).ok() && deps_.leases.written_directories().contains(parent))
    deps_.broker.RecallAll(parent);
  return wait.had_turn = true;
}

void QueueRules::OnAnswered(SessionId id, uint64_t number, bool applied) {
  Session* session = deps_.sessions.Find(id);
  if (session == nullptr) return;
  if (applied) session->queue_applied = number;
  if (const auto next = session->queue_successors.extract(number); !next.empty())
    deps_.scheduler.Wake(next.mapped());
}

bool QueueRules::OthersHaveDrained(const Operation& operation, const proto::Request& request, Wait& wait) {
  if (!deps_.options.rules.Hold(ServiceRule::kAccessDrainsQueue)) return true;
  const auto& written = deps_.leases.written_directories();
  const auto drained = [&](InodeId directory) {
    return !written.contains(directory) ||
           deps_.broker.OthersAtMost(directory, operation.session, LeaseMode::kRead, false, operation.id);
  };
  // These may look anywhere below. They wait for the leases of that moment, and then for the directories that
  // those queues have made. A busy mount would starve them if they waited for more.
  const bool by_path = request.has_objects() || request.has_transaction();
  while (by_path || request.has_usage() || request.has_rollbacks()) {
    std::erase_if(wait.directories, [&](const std::pair<InodeId, Epoch>& lease) {
      const HeldLease* held = deps_.leases.Find(lease.first, deps_.leases.Writer(lease.first));
      return held == nullptr || held->number != lease.second || drained(lease.first);
    });
    if (!wait.directories.empty()) return false;
    if (wait.passes++ >= 2) break;
    const InodeId top =
        by_path ? GatedInode(deps_.meta, request)
                : InodeId(request.has_usage() ? request.usage().inode() : request.rollbacks().inode());
    const auto record = InodeRecordOf(deps_.meta, top);
    for (const auto& [directory, volume] : written) {
      if (record && (by_path ? volume == record->volume() : CheckWithin(deps_.meta, directory, top).ok()))
        wait.directories.emplace_back(directory,
                                      deps_.leases.Find(directory, deps_.leases.Writer(directory))->number);
    }
  }
  if (request.has_stat_fs() || request.has_bandwidth() || request.has_check_within()) return true;
  bool all = true;
  for (const RequestTarget& target : TraitsOf(request).targets) {
    all &= drained(InodeId(target.inode));
    // Whether a directory is empty decides these.
    if (target.name == nullptr || !(request.has_rmdir() || request.has_rename())) continue;
    if (const auto dentry = LoadDentry(deps_.meta, InodeId(target.inode), *target.name))
      all &= drained(InodeId(dentry->inode()));
  }
  return all;
}

Status QueueRules::CheckAllowed(InodeId directory) const {
  if (FeatureLevel(deps_.meta) < kWriteBehindFeatureLevel)
    return {StatusCode::kNotSupported, "write_behind needs feature level 12"};
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(deps_.meta, directory));
  const auto volume = record.volume() == 0 ? std::nullopt : VolumeById(deps_.meta, record.volume());
  if (volume && volume->no_write_behind())
    return {StatusCode::kNotPermitted, "the volume forbids write_behind"};
  // A recall would wait for the queue at the volume's pace.
  if (volume && (volume->requests_per_second() != 0 || volume->bytes_per_second() != 0))
    return {StatusCode::kNotPermitted, "the volume has a rate limit"};
  return deps_.space.MutationsAllowed();
}

bool QueueRules::FitsQuotas(InodeId directory) const {
  return std::ranges::all_of(QuotasOver(deps_.meta, directory), [&](InodeId quota) {
    const QuotaAmount left = LoadQuota(deps_.meta, quota).value_or(QuotaRecord()).left();
    return left.bytes >= deps_.options.queue_room_bytes && left.inodes >= kQueueRoomInodes;
  });
}

bool QueueRules::HasRoom(InodeId directory) const {
  const auto policy = EffectivePolicy(deps_.meta, directory);
  return policy.ok() && FitsQuotas(directory) &&
         UsableSpace(deps_.servers, *policy).free_bytes >= deps_.options.queue_room_bytes;
}

}  // namespace cairn::master
