// RepairManager: members that are taken back into a chunk while its writer goes on.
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
#include "master/cluster/repair_manager.h"
#include "master/cluster/replica_audit.h"
#include "master/core/core.h"
#include "master/core/delete_procedure.h"
#include "master/core/next_members.h"
#include "master/core/reconfigure_op.h"
#include "master/state/chunk_queries.h"

namespace cairn::master {
namespace {

constexpr int64_t kWaitNanos = kNanosPerSecond;
// Without W members by then its writer asks for other ones.
constexpr int64_t kGiveUpNanos = 2 * kNanosPerSecond;
// After the last report; writers repeat theirs every two seconds while they write.
constexpr int64_t kTooSlowNanos = 30 * kNanosPerSecond;

}  // namespace

void RepairManager::OnTooSlow(ServerId server) {
  if (core_.servers().Find(server) != nullptr) slow_until_[server] = core_.now() + kTooSlowNanos;
}

bool RepairManager::TooSlow(ServerId server) const {
  const auto found = slow_until_.find(server);
  return found != slow_until_.end() && core_.now() < found->second;
}

Status RepairManager::EnoughToWrite(ChunkId chunk, const proto::ChunkRecord& record, const RollCall* roll) const {
  uint32_t up = 0;
  uint32_t current = 0;
  std::string away;
  for (const uint32_t value : record.members()) {
    const ServerId member(value);
    const bool down = !core_.servers().IsUp(member);
    if (down || (roll != nullptr && !roll->Answered(member))) {
      away += (away.empty() ? "" : ", ") + (down ? core_.servers().DownReason(member, core_.now()) : ToString(member) + " does not answer");
      continue;
    }
    ++up;
    if (std::ranges::count(record.carriers(), value) > 0 && core_.audit().Find(chunk, member) == nullptr) ++current;
  }
  if (current >= record.write_quorum()) return Status::Ok();
  if (up >= std::max(ReadQuorumOf(record), NextWriteQuorum(core_, record))) return Status::Ok();  // the writer can have it reconfigured
  return {StatusCode::kNoQuorum, "write refused: " + std::to_string(current) + " of the " + std::to_string(record.write_quorum()) +
                                     " confirmations required for chunk " + ToString(chunk) + " (" + away + "); start those servers or add others"};
}

Status RepairManager::AdmitWriter(ChunkId chunk, const RollCall& roll) {
  const auto record = ChunkRecordOf(core_.txn(), chunk);
  if (!record) return Status::Ok();
  const Status enough_up = EnoughToWrite(chunk, *record, nullptr);
  if (enough_up.ok()) return EnoughToWrite(chunk, *record, &roll);

  if (const auto copy = copies_.find(chunk); copy != copies_.end() && copy->second.places.limits == &limits_)
    core_.commander().Abandon(copy->second.call, Status(StatusCode::kCancelled, "a writer waits for it, so it starts again at full speed"));
  if (hold_.over() && !busy_.contains(chunk) && core_.now() >= PauseOf(chunk)) {
    const RepairPlan plan = PlanOf(chunk, *record);
    if (plan.action != RepairAction::kWait && plan.action != RepairAction::kNothing) Execute(chunk, *record, plan, Waiter::kBlockedWriter);
  }
  return enough_up;
}

Status RepairManager::TakeBack(ChunkId chunk, uint32_t expected, const std::vector<ServerId>& back,
                               std::function<void(const Status&)> done) {
  const auto record = ChunkRecordOf(core_.txn(), chunk);
  if (!record || record->state() != proto::CHUNK_OPEN || record->writer_lease() == 0)
    return {StatusCode::kBusy, "chunk " + ToString(chunk) + " has no writer"};
  const InodeId inode(record->inode());
  const HeldLease* held = core_.leases().Find(inode, SessionId(record->writer_session()));
  if (held == nullptr || held->recalled) return {StatusCode::kBusy, "its lease is being given back"};
  if (busy_.contains(chunk) || core_.inodes().Locked(inode) || DeleteProcedure::Concerns(core_, chunk) ||
      ReconfigureOp::AtWork(core_, chunk)) {
    return {StatusCode::kBusy, "something else is under way with chunk " + ToString(chunk)};
  }
  for (ServerId server : back) {
    if (std::find(record->members().begin(), record->members().end(), server.value()) == record->members().end())
      return {StatusCode::kInvalidArgument, ToString(server) + " is no member of chunk " + ToString(chunk)};
    if (!core_.servers().IsUp(server)) return {StatusCode::kBusy, core_.servers().DownReason(server, core_.now())};
  }
  if (!writers_limits_.Start(back, 1)) return {StatusCode::kBusy, "others are being taken back"};
  busy_.insert(chunk);
  queue_.Remove(chunk);
  ReconfigureRequest request;
  request.chunk = chunk;
  request.purpose = replication::ReconfigurePurpose::kLiveWriter;
  request.min_carriers = expected;
  request.wait_for_all_until_ns = core_.now() + kWaitNanos;
  request.give_up_ns = core_.now() + kGiveUpNanos;
  request.reason = "its writer takes " + ToString(back.front()) + (back.size() > 1 ? " and others" : "") + " back";
  ReconfigureOp::Start(core_, std::move(request), [this, chunk, back, done = std::move(done)](const Status& status) {
    busy_.erase(chunk);
    writers_limits_.Finish(back, 1);
    if (!status.ok()) CAIRN_LOG(Warning, "chunk {} goes on without {}: {}", ToString(chunk), ToString(back.front()), status.ToString());
    done(status);
    Look(chunk);
  });
  return Status::Ok();
}

}  // namespace cairn::master
