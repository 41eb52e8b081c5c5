// RepairWriters: members that are taken back into a chunk while its writer goes on.
//
// A server that was away for a moment is left out by the writers that met it. Until it is back in their epochs the next failure stops them.
// Only the writer may begin this, because only it knows whether it has begun the chunk, and whether a seal is on its way here: a chunk
// that is announced and not begun would become unreadable for its mount, and a seal of the epoch that ends would be refused, and end
// the lease with what is buffered under it.
//
// What the writer writes meanwhile it buffers; who waits for its quorum (fsync, close) waits for this. So it is bounded: after kWaitNanos W
// members are enough, and whoever is late is left out of the new epoch, too.
//
// What needs another server, or does not succeed this way, is done the long way: the lease is recalled (LowerWriter), and the sealed chunk is
// repaired like any other.
#include <algorithm>

#include "common/log.h"
#include "master/chunks/next_members.h"
#include "master/chunks/reconfigurations.h"
#include "master/repair/repair_writers.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kWaitNanos = kNanosPerSecond;
// Without W members by then its writer asks for other ones.
constexpr int64_t kGiveUpNanos = 2 * kNanosPerSecond;

}  // namespace

Status RepairWriters::EnoughToWrite(ChunkId chunk, const proto::ChunkRecord& record, const RollCall* roll) const {
  uint32_t up = 0;
  uint32_t current = 0;
  std::string away;
  for (const uint32_t value : record.members()) {
    const ServerId member(value);
    const bool down = !deps_.servers.IsUp(member);
    if (down || (roll != nullptr && !roll->Answered(member))) {
      away += (away.empty() ? "" : ", ") + (down ? deps_.servers.DownReason(member, deps_.time.now()) : ToString(member) + " does not answer");
      continue;
    }
    // Once it is open, the chunk could not even be read before it has found other disks.
    if (const ReplicaDifference* known = deps_.audit.Find(chunk, member); known != nullptr && known->condition == ReplicaCondition::kReadOnly) {
      away += (away.empty() ? "" : ", ") + ToString(member) + " has it on a read-only disk";
      continue;
    }
    ++up;
    if (std::ranges::count(record.carriers(), value) > 0 && deps_.audit.Find(chunk, member) == nullptr) ++current;
  }
  if (current >= record.write_quorum()) return Status::Ok();
  if (up >= std::max(ReadQuorumOf(record), deps_.chooser.NextWriteQuorum(record))) return Status::Ok();  // the writer can have it reconfigured
  return {StatusCode::kNoQuorum, "write refused: " + std::to_string(current) + " of the " + std::to_string(record.write_quorum()) +
                                     " confirmations required for chunk " + ToString(chunk) + " (" + away + "); start those servers or add others"};
}

bool RepairWriters::WorthLowering(ChunkId chunk, const proto::ChunkRecord& record) {
  proto::ChunkRecord as_sealed = record;
  as_sealed.set_state(proto::CHUNK_SEALED);
  as_sealed.clear_carriers();
  for (uint32_t member : record.members()) as_sealed.add_carriers(member);
  const RepairPlan plan = assessor_.PlanOf(chunk, as_sealed);
  if (plan.action == RepairAction::kNothing || plan.action == RepairAction::kWait || peers_.NeedsHungServer(plan)) return false;
  return plan.action == RepairAction::kConfigure || !peers_.TooSlow(plan.target);  // that one when its writer is behind it
}

void RepairWriters::LowerWriter(const proto::ChunkRecord& record) {
  const InodeId inode(record.inode());
  const SessionId writer = deps_.leases.Writer(inode);
  if (!writer || !steps_.MayKeepWriterWaiting()) return;
  deps_.broker.SendRecalls(deps_.leases.RecallOne(inode, writer, LeaseMode::kNone, false, deps_.time.now()));
}

Status RepairWriters::TakeBack(ChunkId chunk, uint32_t expected, const std::vector<ServerId>& back,
                               std::function<void(const Status&)> done) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || record->state() != proto::CHUNK_OPEN || record->writer_lease() == 0)
    return {StatusCode::kBusy, "chunk " + ToString(chunk) + " has no writer"};
  const InodeId inode(record->inode());
  const HeldLease* held = deps_.leases.Find(inode, SessionId(record->writer_session()));
  if (held == nullptr || held->recalled) return {StatusCode::kBusy, "its lease is being given back"};
  if (steps_.busy().Contains(chunk) || steps_.InUse(chunk, inode) || deps_.reconfigurations.AtWork(chunk)) {
    return {StatusCode::kBusy, "something else is under way with chunk " + ToString(chunk)};
  }
  for (ServerId server : back) {
    if (std::find(record->members().begin(), record->members().end(), server.value()) == record->members().end())
      return {StatusCode::kInvalidArgument, ToString(server) + " has no replica of chunk " + ToString(chunk)};
    if (!deps_.servers.IsUp(server)) return {StatusCode::kBusy, deps_.servers.DownReason(server, deps_.time.now())};
  }
  writers_limits_.SetClusterLimit(steps_.MaxRepairs());
  if (!writers_limits_.Start(back, 1)) return {StatusCode::kBusy, "other replicas are rejoining"};
  steps_.Claim(chunk);
  ReconfigureRequest request;
  request.chunk = chunk;
  request.purpose = replication::ReconfigurePurpose::kLiveWriter;
  request.min_carriers = expected;
  request.wait_for_all_until_ns = deps_.time.now() + kWaitNanos;
  request.give_up_ns = deps_.time.now() + kGiveUpNanos;
  request.reason = "its writer lets " + ToString(back.front()) + (back.size() > 1 ? " and others" : "") + " rejoin";
  deps_.reconfigurations.Start(std::move(request), [this, chunk, back, done = std::move(done)](const Status& status) {
    steps_.Release(chunk);
    writers_limits_.Finish(back, 1);
    if (!status.ok()) CAIRN_LOG(Warning, "chunk {} goes on without {}: {}", ToString(chunk), ToString(back.front()), status.ToString());
    done(status);
  });
  return Status::Ok();
}

}  // namespace cairn::master
