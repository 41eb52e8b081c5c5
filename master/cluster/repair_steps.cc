// RepairManager: carrying out one plan, from taking its places to giving them back.
#include <algorithm>
#include <tuple>

#include "common/log.h"
#include "master/cluster/forgotten_writes.h"
#include "master/cluster/repair_manager.h"
#include "master/cluster/replica_audit.h"
#include "master/core/core.h"
#include "master/core/delete_procedure.h"
#include "master/core/operation.h"
#include "master/core/reconfigure_op.h"
#include "master/repair/hung_servers.h"
#include "master/state/chunk_queries.h"

namespace cairn::master {
namespace {

constexpr int64_t kRetryMaxNanos = 60 * kNanosPerSecond;
constexpr uint64_t kLongestMoveSeconds = 120;
constexpr int64_t kReserveNanos = 10 * kNanosPerSecond;  // clients buffer what is written meanwhile
constexpr uint64_t kSlowestCopyBytesPerSecond = 256u << 10;  // a target that is slower counts as hung
constexpr int64_t kSuspectSourceNanos = 60 * kNanosPerSecond;

// Has an inode to itself while a chunk of it is copied that its writer would open again at once: without
// that, a file that is written all the time would never be moved. Short, because the writer waits. Taken in
// the very step that seals the chunk, before those who wait for the lease are looked at.
class HoldInodeOp final : public Operation {
 public:
  static OperationId Start(Core& core, InodeId inode) {
    auto op = std::make_unique<HoldInodeOp>(inode);
    const OperationId id = core.StartOperation(std::move(op));
    core.inodes().Lock(inode, id);
    core.timers().At(core.now() + kHoldNanos, [&core, id] { Release(core, id); });
    return id;
  }
  static void Release(Core& core, OperationId id) {
    auto* op = core.FindOperation<HoldInodeOp>(id);
    if (op == nullptr || op->released_) return;
    op->released_ = true;
    core.inodes().Unlock(op->inode_, id);
    core.WakeInode(op->inode_);
    core.Wake(id);
  }
  explicit HoldInodeOp(InodeId inode) : inode_(inode) {}
  Progress Step(Core&) override { return released_ ? Progress::kFinished : Progress::kWaiting; }
  std::string WaitReason() const override {
    return "a chunk of inode " + ToString(inode_) + " is being copied elsewhere";
  }

 private:
  static constexpr int64_t kHoldNanos = 3 * kNanosPerSecond;
  const InodeId inode_;
  bool released_ = false;
};

}  // namespace

RepairManager::Places RepairManager::PlacesFor(const RepairPlan& plan, uint64_t length) const {
  Places places{.servers = {}, .weight = RepairLimits::WeightOf(length)};
  if (plan.action == RepairAction::kConfigure) {
    places.weight = 1;
  } else {
    // The least busy source; a server that is being emptied should not have to send everything itself.
    const auto cost = [this](ServerId source) {
      const auto suspect = suspect_until_ns_.find(source);
      return std::tuple(Hung(source), suspect != suspect_until_ns_.end() && core_.now() < suspect->second, limits_.Taken(source));
    };
    const auto least = [&](ServerId a, ServerId b) { return cost(a) < cost(b); };
    const bool batched = length <= kSmallChunkBytes && plan.bytes_per_second == 0 && core_.options().repair_bytes_per_second == 0;
    if (!batched) places.weight = std::max(places.weight, RepairLimits::kAlone);
    places.servers = {plan.target, *std::min_element(plan.sources.begin(), plan.sources.end(), least)};
  }
  return places;
}

bool RepairManager::InUse(ChunkId chunk, InodeId inode) { return core_.inodes().Locked(inode) || DeleteProcedure::Concerns(core_, chunk); }

bool RepairManager::Hung(ServerId server) const { return IsHung(core_.servers(), core_.commander(), server); }

bool RepairManager::NeedsHungServer(const RepairPlan& plan) const {
  const auto hung = [this](ServerId server) { return Hung(server); };
  const auto responsive = plan.sources.size() - static_cast<size_t>(std::ranges::count_if(plan.sources, hung));
  if (responsive == 0) return true;
  if (plan.action == RepairAction::kCopySpare || std::ranges::none_of(plan.members, hung)) return false;
  return plan.wish || responsive + (plan.target ? 1 : 0) < plan.write_quorum;
}

void RepairManager::AbandonHungCopies() {
  std::vector<std::pair<uint64_t, ServerId>> calls;
  for (const auto& [chunk, copy] : copies_) {
    const ServerId target = copy.places.servers.front();
    const ServerId source = copy.places.servers.back();
    if (Hung(target)) {
      calls.emplace_back(copy.call, target);
    } else if (copy.places.limits != &hung_limits_ && Hung(source)) {
      calls.emplace_back(copy.call, source);
    }
  }
  for (const auto& [call, server] : calls)
    core_.commander().Abandon(call, Status(StatusCode::kCancelled, "the disk of " + ToString(server) + " does not respond"));
}

// A copy may queue behind all others that go to its target.
int64_t RepairManager::CopyTimeoutNanos(ServerId target, uint64_t bytes_per_second) {
  const uint64_t rate = bytes_per_second == 0 ? kSlowestCopyBytesPerSecond : std::min(bytes_per_second, kSlowestCopyBytesPerSecond);
  const auto transfer_ms = static_cast<int64_t>(incoming_bytes_[target] * 1000 / rate);
  return std::min(core_.options().sync_timeout_ms, 2 * core_.options().command_timeout_ms + transfer_ms) * kNanosPerMilli;
}

bool RepairManager::Preserve(ChunkId chunk, const proto::ChunkRecord& record) {
  const ReconfigureOp* procedure = ReconfigureOp::Running(core_, chunk);
  if (procedure == nullptr || core_.now() < PauseOf(chunk)) return false;
  const replication::Copies best = procedure->Survivors();
  // After a restore, copies outside the configuration vote on what came later. One made here would vote a second time.
  const bool later = best.stamp.epoch.value() > record.epoch() && !core_.forgotten().KnowsLastEpoch(chunk, record);
  if (best.servers.empty() || later) return false;
  proto::ChunkRecord as_sealed = record;
  as_sealed.set_state(proto::CHUNK_SEALED);
  *as_sealed.mutable_sealed() = ToProto(best.stamp);
  as_sealed.set_length(best.length);
  ChunkFacts facts = FactsOf(chunk, as_sealed);
  facts.recovering = facts.seal_is_last = false;
  for (MemberFacts& member : facts.members) {  // members are left alone: their stamps decide the recovery
    const bool holds = core_.servers().IsUp(member.server) && std::ranges::count(best.servers, member.server) > 0;
    member.condition = holds ? ReplicaCondition::kCurrent : ReplicaCondition::kDown;
  }
  RepairPlan plan = PlanOf(facts);
  if ((plan.action != RepairAction::kCopySpare && plan.action != RepairAction::kReplace) || plan.wish) return false;
  if (std::ranges::count(facts.spares, plan.target) > 0 || plan.valid_copies + facts.spares.size() >= facts.replicas) return false;
  plan.action = RepairAction::kCopySpare;
  return Execute(chunk, as_sealed, plan);
}

bool RepairManager::Execute(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan, Waiter waiter) {
  const InodeId inode(record.inode());
  const bool spare = plan.action == RepairAction::kCopySpare;  // changes nothing that others rely on
  if (record.state() != proto::CHUNK_SEALED || (InUse(chunk, inode) && !spare) || plan.sources.empty()) return false;
  Places places = PlacesFor(plan, record.length());
  const bool slow = plan.action != RepairAction::kConfigure && TooSlow(plan.target);
  const bool hold = waiter == Waiter::kLoweredWriter && !slow && !spare && awaited_ < core_.options().max_repairs;
  if (NeedsHungServer(plan)) {
    places.limits = &hung_limits_;
    places.weight = std::max(places.weight, RepairLimits::kAlone);
  } else if (hold) {
    places.hold = HoldInodeOp::Start(core_, inode);
    reserved_until_[inode] = core_.now() + kReserveNanos;
  } else if (waiter != Waiter::kBlockedWriter) {
    places.limits = &limits_;
  }
  if (places.limits == nullptr) {
    ++awaited_;
  } else if (!places.limits->Start(places.servers, places.weight)) {
    return false;
  }
  busy_.insert(chunk);
  queue_.Remove(chunk);
  if (plan.action == RepairAction::kConfigure) {
    Replace(chunk, plan, places);
  } else {
    SyncMember(chunk, record, plan, places);
  }
  return true;
}

RepairManager::MoveStart RepairManager::Move(ChunkId chunk, ServerId from, ServerId to,
                                             const std::string& reason, uint64_t bytes_per_second,
                                             std::function<void(bool)> done) {
  auto record = ChunkRecordOf(core_.txn(), chunk);
  if (!record || busy_.contains(chunk) || record->pending_epoch() != 0 ||
      ReconfigureOp::AtWork(core_, chunk) ||
      refusing_.Waiting(to, core_.now()) != nullptr || Hung(to) || PlanOf(chunk, *record).action != RepairAction::kNothing) {
    return MoveStart::kNotNow;
  }
  RepairPlan plan;
  plan.action = RepairAction::kReplace;
  plan.wish = true;
  plan.target = to;
  plan.reason = reason;
  plan.bytes_per_second = std::max<uint64_t>(bytes_per_second, record->length() / kLongestMoveSeconds + 1);
  plan.write_quorum = record->write_quorum();
  for (uint32_t member : record->members()) {
    plan.sources.push_back(ServerId(member));
    if (ServerId(member) != from) plan.members.push_back(ServerId(member));
  }
  plan.members.push_back(to);
  plan.valid_copies = static_cast<uint32_t>(plan.sources.size());
  if (!limits_.HasRoom() || !limits_.HasRoom(to, PlacesFor(plan, record->length()).weight))
    return MoveStart::kNoPlace;
  if (!Execute(chunk, *record, plan)) return MoveStart::kNotNow;
  move_done_[chunk] = std::move(done);
  return MoveStart::kStarted;
}

void RepairManager::SyncMember(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan,
                               const Places& places) {
  proto::ChunkCommand command;
  command.set_chunk(chunk.value());
  auto* sync = command.mutable_sync();
  // A fresh one: the replica may have promised more than the record's epoch (a floor after a power loss, or
  // an attempt to change the configuration that was given up), and would refuse that.
  sync->set_epoch(core_.ids().NextEpoch().value());
  *sync->mutable_base() = record.sealed();
  sync->set_length(record.length());
  const bool awaited = places.limits == nullptr;
  const uint64_t limit = awaited ? 0 : core_.options().repair_bytes_per_second;
  sync->set_rate_bytes_per_s(limit == 0 || plan.bytes_per_second == 0 ? std::max(limit, plan.bytes_per_second)
                                                                      : std::min(limit, plan.bytes_per_second));
  const bool endangered = plan.valid_copies <= 1 && !plan.wish;
  const bool own_rate = plan.bytes_per_second != 0;  // of the rebalancer, which looks after clients itself
  sync->set_urgency(awaited || own_rate ? proto::COPY_NOW : endangered ? proto::COPY_ENDANGERED : proto::COPY_BACKGROUND);
  const ServerId first = places.servers.back();
  *sync->add_sources() = core_.servers().Address(*core_.servers().Find(first));
  for (ServerId source : plan.sources) {
    if (source != first) *sync->add_sources() = core_.servers().Address(*core_.servers().Find(source));
  }
  core_.history().Add(chunk, core_.wall(),
                      "sync of " + ToString(plan.target) + " to " + ToString(FromProto(record.sealed())) +
                          " from " + ToString(first) + ": " + plan.reason);
  incoming_bytes_[plan.target] += record.length();
  const int64_t deadline_ns = core_.now() + CopyTimeoutNanos(plan.target, sync->rate_bytes_per_s());
  const uint64_t call = core_.commander().Send(
      plan.target, std::move(command), deadline_ns,
      [this, chunk, plan, sealed = FromProto(record.sealed())](const CommandOutcome& outcome) {
        const RunningCopy copy = std::move(copies_.extract(chunk).mapped());
        incoming_bytes_[plan.target] -= copy.bytes;
        OnCopied(chunk, sealed, plan, copy.places, outcome);
      });
  copies_[chunk] = {call, record.length(), places};
}

void RepairManager::OnCopied(ChunkId chunk, Stamp stamp, const RepairPlan& plan, const Places& places, const CommandOutcome& outcome) {
  CountTransfer(chunk, plan.target, outcome);
  if (plan.wish) counters_.moved_bytes += outcome.bytes_transferred;
  if (outcome.refused_here) refusing_.Refused(plan.target, outcome.status.message(), core_.now());
  if (!outcome.status.ok()) {
    CAIRN_LOG(Warning, "sync of chunk {} to {} failed: {}", ToString(chunk), ToString(plan.target), outcome.status.ToString());
    const StatusCode code = outcome.status.code();
    if (code == StatusCode::kTimeout) suspect_until_ns_[places.servers.back()] = core_.now() + kSuspectSourceNanos;
    // A source that could not give the bytes may be the one that is wrong.
    if (code == StatusCode::kCorrupt || code == StatusCode::kStaleReplica || code == StatusCode::kUnknownChunk) {
      evidence_.ForgetSpares(chunk);
      for (ServerId source : plan.sources) core_.audit().Query(chunk, source);
    }
    const auto now = ChunkRecordOf(core_.txn(), chunk);
    const bool changed = now && (now->state() == proto::CHUNK_OPEN || FromProto(now->sealed()) != stamp);
    Finish(chunk, places, false, changed && plan.action != RepairAction::kCopySpare);
    if (const auto tried = attempts_.find(chunk); tried != attempts_.end()) {
      tried->second.corrupt = code == StatusCode::kCorrupt;
      if (code == StatusCode::kCancelled && !outcome.answered) tried->second.not_before_ns = 0;  // abandoned here
    }
    return;
  }
  refusing_.Forget(plan.target);
  if (plan.action == RepairAction::kReplace) return Replace(chunk, plan, places);
  if (plan.action == RepairAction::kCopySpare) {
    evidence_.AddSpare(chunk, plan.target, stamp);
    core_.audit().LookForSurplus(chunk, plan.target);  // it is erased if the chunk becomes whole without it
    return Finish(chunk, places, evidence_.Spares(chunk).contains(plan.target));
  }
  core_.audit().Clear(chunk, plan.target);
  const bool recorded = core_.audit().AddCarrier(chunk, stamp, plan.target);
  if (recorded) ++counters_.repaired_chunks;
  Finish(chunk, places, recorded);
}

void RepairManager::Replace(ChunkId chunk, const RepairPlan& plan, const Places& places) {
  auto record = ChunkRecordOf(core_.txn(), chunk);
  if (!record || record->state() != proto::CHUNK_SEALED || ReconfigureOp::AtWork(core_, chunk)) {
    Finish(chunk, places, false);  // changed meanwhile; the copy is surplus, and erased as such
    return;
  }
  // It would wait for all of them, and who writes to the chunk would wait for it.
  const auto down = [this](ServerId server) { return !core_.servers().IsUp(server); };
  if (plan.wish && std::any_of(plan.members.begin(), plan.members.end(), down)) {
    Finish(chunk, places, false);
    return;
  }
  ReconfigureRequest request;
  request.chunk = chunk;
  request.purpose =
      plan.wish ? replication::ReconfigurePurpose::kMove : replication::ReconfigurePurpose::kRepair;
  request.members = plan.members;
  request.write_quorum = plan.write_quorum;
  // A copy that is still good is given up only when all the others are there.
  if (plan.wish) request.min_carriers = static_cast<uint32_t>(plan.members.size());
  request.reason = plan.reason;
  request.give_up_ns = core_.now() + core_.options().write_timeout_ms * kNanosPerMilli;
  ReconfigureOp::Start(core_, std::move(request), [this, chunk, plan, places](const Status& status) {
    if (status.ok()) {
      ++(plan.wish ? counters_.moved_chunks : counters_.repaired_chunks);
    } else {
      CAIRN_LOG(Warning, "replacement of a member of chunk {} failed: {}", ToString(chunk),
                status.ToString());
    }
    Finish(chunk, places, status.ok());
  });
}

void RepairManager::Finish(ChunkId chunk, const Places& places, bool ok, bool overtaken) {
  busy_.erase(chunk);
  if (places.limits == nullptr) {
    --awaited_;
  } else {
    places.limits->Finish(places.servers, places.weight);
  }
  HoldInodeOp::Release(core_, places.hold);
  if (places.hold != 0) {
    if (auto record = ChunkRecordOf(core_.txn(), chunk)) reserved_until_.erase(InodeId(record->inode()));
  }
  if (!ok && !places.servers.empty()) core_.audit().LookForSurplus(chunk, places.servers.front());  // a copy that was made for nothing
  if (auto move = move_done_.find(chunk); move != move_done_.end()) {
    auto done = std::move(move->second);
    move_done_.erase(move);
    done(ok);
    Look(chunk);
    PumpAt(core_.now());
    return;  // nothing to retry: the chunk lacks nothing
  }
  if (ok) {
    attempts_.erase(chunk);
    Look(chunk);
  } else {
    Attempts& attempts = attempts_[chunk];
    attempts.overtaken = overtaken;
    attempts.target = overtaken || places.servers.empty() ? ServerId{} : places.servers.front();
    if (!places.servers.empty() && refusing_.Waiting(places.servers.front(), core_.now()) != nullptr) {
      // Another one may take it. Not when the target's pause is over: the pauses of both double, and could end together again and again.
      attempts.not_before_ns = core_.now() + kElsewhereNanos;
    } else {
      const uint32_t attempt = std::min<uint32_t>(attempts.failed++, 6);
      attempts.not_before_ns = core_.now() + std::min(kRetryMaxNanos, kRetryBaseNanos << attempt);
    }
    queue_.Add(chunk, 0, attempts.not_before_ns);
  }
  if (places.weight >= RepairLimits::kAlone && ok) return Pump();
  PumpAt(core_.now());
}

void RepairManager::CountTransfer(ChunkId chunk, ServerId server, const CommandOutcome& outcome) {
  counters_.repaired_bytes += outcome.bytes_transferred;
  counters_.repaired_bytes_differing += outcome.bytes_differing;
  core_.history().Add(chunk, core_.wall(),
                      "sync of " + ToString(server) + ": " + outcome.status.ToString() + ", " +
                          std::to_string(outcome.bytes_transferred) + " bytes sent, " +
                          std::to_string(outcome.bytes_differing) + " differed");
}

}  // namespace cairn::master
