#include "master/repair/repair_steps.h"

#include <algorithm>
#include <tuple>

#include "common/log.h"
#include "master/chunks/chunk_evidence.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/log/id_allocator.h"
#include "master/repair/copy_slots.h"
#include "master/repair/replica_audit.h"
#include "master/repair/stripes.h"
#include "master/runtime/operation.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"
#include "master/servers/cold_placement.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/spare_room.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/replica_sets.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr uint32_t kMostSmallCopies = 2048;  // they cost the master's time, which does not grow with the disks
constexpr uint64_t kLongestMoveSeconds = 120;
constexpr int64_t kReserveNanos = 10 * kNanosPerSecond;  // clients buffer what is written meanwhile

// Has an inode to itself while a chunk of it is copied that its writer would open again at once: without
// that, a file that is written all the time would never be moved. Short, because the writer waits. Taken in
// the very step that seals the chunk, before those who wait for the lease are looked at.
class HoldInodeOp final : public Operation {
 public:
  static OperationId Start(Scheduler& scheduler, Timers& timers, int64_t now_ns, InodeId inode) {
    auto op = std::make_unique<HoldInodeOp>(inode);
    const OperationId id = scheduler.StartOperation(std::move(op));
    scheduler.inodes().Lock(inode, id);
    timers.At(now_ns + kHoldNanos, [&scheduler, id] { Release(scheduler, id); });
    return id;
  }
  static void Release(Scheduler& scheduler, OperationId id) {
    auto* op = scheduler.FindOperation<HoldInodeOp>(id);
    if (op == nullptr || op->released_) return;
    op->released_ = true;
    scheduler.inodes().Unlock(op->inode_, id);
    scheduler.WakeInode(op->inode_);
    scheduler.Wake(id);
  }
  explicit HoldInodeOp(InodeId inode) : inode_(inode) {}
  Progress Step() override { return released_ ? Progress::kFinished : Progress::kWaiting; }
  std::string WaitReason() const override {
    return "a chunk of inode " + ToString(inode_) + " is being copied elsewhere";
  }

 private:
  static constexpr int64_t kHoldNanos = 3 * kNanosPerSecond;
  const InodeId inode_;
  bool released_ = false;
};

}  // namespace

RepairSteps::RepairSteps(const Deps& deps, Loop loop)
    : deps_(deps), loop_(std::move(loop)), limits_(ServerCopySlots(deps_.options, 1), MaxRepairs()) {}

uint32_t RepairSteps::MaxRepairs() const { return ClusterCopySlots(deps_.options, deps_.servers); }

void RepairSteps::SetLimits() {
  const uint32_t slots = MaxRepairs();
  limits_.SetClusterLimit(slots);
  limits_.SetMostRunning(deps_.options.max_repairs ? UINT32_MAX : slots + kMostSmallCopies);
  for (const auto& [id, server] : deps_.servers.all()) limits_.SetServerLimit(id, ServerCopySlots(deps_.options, WorkingDisks(server)));
}

void RepairSteps::Tick() {
  SetLimits();
  MeasureCopies();
  AbandonHungCopies();
  loop_.stats.MeasureSpeed(deps_.time.now(), limits_.running() > 0);
  std::erase_if(reserved_until_,
                [&](const auto& entry) { return entry.second <= deps_.time.now(); });  // of files that are gone
}

bool RepairSteps::Reserved(InodeId inode) const {
  const auto found = reserved_until_.find(inode);
  return found != reserved_until_.end() && deps_.time.now() < found->second;
}

void RepairSteps::Claim(ChunkId chunk) {
  busy_.Insert(chunk);
  loop_.queue.Remove(chunk);
}

void RepairSteps::Release(ChunkId chunk) {
  busy_.Erase(chunk);
  loop_.look(chunk);
}

void RepairSteps::Park(ChunkId chunk, const RepairPlan& plan, uint64_t length) {
  const Places places = PlacesFor(plan, length);
  loop_.queue.Park(chunk, limits_.Full(places.servers, places.weight), places.weight);
}

void RepairSteps::AbandonPacedCopy(ChunkId chunk) {
  if (const auto copy = copies_.find(chunk); copy != copies_.end() && copy->second.places.limits == &limits_)
    deps_.commander.Abandon(copy->second.call, Status(StatusCode::kCancelled, "a writer waits for it, so it starts again at full speed"));
}

RepairSteps::Places RepairSteps::PlacesFor(const RepairPlan& plan, uint64_t length) const {
  Places places{.servers = {}, .weight = RepairLimits::WeightOf(length)};
  if (plan.action == RepairAction::kConfigure) {
    places.weight = 1;
  } else {
    // The least busy source; a server that is being emptied should not have to send everything itself.
    const auto cost = [this](ServerId source) {
      return std::tuple(loop_.peers.Hung(source), loop_.peers.Suspect(source), limits_.Taken(source) / (limits_.Limit(source) + 1.0));
    };
    const auto least = [&](ServerId a, ServerId b) { return cost(a) < cost(b); };
    const bool batched = length <= kSmallChunkBytes && plan.bytes_per_second == 0 && deps_.options.repair_bytes_per_second == 0;
    if (!batched) places.weight = std::max(places.weight, RepairLimits::kAlone);
    // Copies that share a slot's rate begin at once, so slow ones would come in bursts.
    if (const uint64_t rate = deps_.options.repair_bytes_per_second; rate != 0 && length > rate / 2) places.weight = RepairLimits::kFull;
    places.servers = {plan.target, *std::min_element(plan.sources.begin(), plan.sources.end(), least)};
  }
  return places;
}

bool RepairSteps::InUse(ChunkId chunk, InodeId inode) { return deps_.scheduler.inodes().Locked(inode) || deps_.deletes.Concerns(chunk); }

void RepairSteps::AbandonHungCopies() {
  std::vector<std::pair<uint64_t, ServerId>> calls;
  for (const auto& [chunk, copy] : copies_) {
    const ServerId target = copy.places.servers.front();
    const ServerId source = copy.places.servers.back();
    if (loop_.peers.Hung(target)) {
      calls.emplace_back(copy.call, target);
    } else if (copy.places.limits != &hung_limits_ && loop_.peers.Hung(source)) {
      calls.emplace_back(copy.call, source);
    }
  }
  for (const auto& [call, server] : calls)
    deps_.commander.Abandon(call, Status(StatusCode::kCancelled, "the disk of " + ToString(server) + " does not respond"));
}

void RepairSteps::MeasureCopies() {
  CopySpeedMeter::Load load{.small_copies = limits_.running(), .beside_clients = ClientsAreServed(deps_.servers)};
  std::map<ServerId, size_t> incoming;
  for (const auto& [chunk, copy] : copies_) {
    if (copy.bytes <= kSmallChunkBytes) continue;
    load.small_copies = 0;  // they would seem as slow as the large ones whose slots they wait for
    if (!copy.rate_limited) ++incoming[copy.places.servers.front()];
  }
  for (const auto& [target, copies] : incoming) load.receiving_disks += std::min(copies, WorkingDisks(*deps_.servers.Find(target)));
  speed_.EndPeriod(deps_.time.now(), load);
}

CopySpeed RepairSteps::copy_speed() const {
  CopySpeed speed = speed_.speed();
  speed.disks_per_server = std::max(1U, ServerCopySlots(deps_.options, kMostCopySlots));
  speed.disks_per_cluster = std::max(1U, MaxRepairs());
  return speed;
}

std::vector<proto::CopyFlow> RepairSteps::Flows() const {
  constexpr size_t kMostFlows = 20;
  std::map<std::tuple<std::string_view, ServerId, ServerId>, ChunkCount> groups;
  for (const auto& [chunk, copy] : copies_) {
    ChunkCount& count = groups[{copy.kind, copy.places.servers.back(), copy.places.servers.front()}];
    ++count.chunks;
    count.bytes += copy.bytes;
  }
  std::vector<proto::CopyFlow> flows;
  for (const auto& [group, count] : groups) {
    proto::CopyFlow& flow = flows.emplace_back();
    flow.set_kind(std::string(std::get<0>(group)));
    flow.set_source(std::get<1>(group).value());
    flow.set_target(std::get<2>(group).value());
    flow.set_chunks(count.chunks);
    flow.set_bytes(count.bytes);
  }
  std::ranges::stable_sort(flows, std::greater(), &proto::CopyFlow::bytes);
  flows.resize(std::min(flows.size(), kMostFlows));
  return flows;
}

// A rate of its own would keep a small chunk out of batches.
uint64_t RepairSteps::RateOfCopy(uint64_t job_bytes_per_second, uint64_t length) {
  if (job_bytes_per_second == 0 || length <= kSmallChunkBytes) return 0;
  return std::max(job_bytes_per_second, length / kLongestMoveSeconds + 1);
}

bool RepairSteps::Preserve(ChunkId chunk, const proto::ChunkRecord& record) {
  const ReconfigureOp* procedure = deps_.reconfigurations.Running(chunk);
  if (procedure == nullptr || deps_.time.now() < loop_.attempts.PauseOf(chunk)) return false;
  const replication::Copies best = procedure->Survivors();
  // After a restore, copies outside the configuration vote on what came later. One made here would vote a second time.
  const bool later = best.stamp.epoch.value() > record.epoch() && !deps_.forgotten.KnowsLastEpoch(chunk, record);
  if (best.servers.empty() || later) return false;
  proto::ChunkRecord as_sealed = record;
  as_sealed.set_state(proto::CHUNK_SEALED);
  *as_sealed.mutable_sealed() = ToProto(best.stamp);
  as_sealed.set_length(best.length);
  ChunkFacts facts = loop_.assessor.FactsOf(chunk, as_sealed);
  facts.recovering = facts.seal_is_last = false;
  for (MemberFacts& member : facts.members) {  // members are left alone: their stamps decide the recovery
    const bool holds = deps_.servers.IsUp(member.server) && std::ranges::count(best.servers, member.server) > 0;
    member.condition = holds ? ReplicaCondition::kCurrent : ReplicaCondition::kDown;
  }
  RepairPlan plan = loop_.assessor.PlanOf(facts);
  if ((plan.action != RepairAction::kCopySpare && plan.action != RepairAction::kReplace) || plan.wish) return false;
  if (std::ranges::count(facts.spares, plan.target) > 0 || plan.valid_copies + facts.spares.size() >= facts.replicas) return false;
  plan.action = RepairAction::kCopySpare;
  return Execute(chunk, as_sealed, plan);
}

bool RepairSteps::Execute(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan, Waiter waiter) {
  const InodeId inode(record.inode());
  const bool spare = plan.action == RepairAction::kCopySpare;  // changes nothing that others rely on
  if (record.state() != proto::CHUNK_SEALED || (InUse(chunk, inode) && !spare) || plan.sources.empty()) return false;
  Places places = PlacesFor(plan, record.length());
  const bool slow = plan.action != RepairAction::kConfigure && loop_.peers.TooSlow(plan.target);
  const bool hold = waiter == Waiter::kLoweredWriter && !slow && !spare && MayKeepWriterWaiting();
  if (loop_.peers.NeedsHungServer(plan)) {
    places.limits = &hung_limits_;
    places.weight = std::max(places.weight, RepairLimits::kAlone);
  } else if (hold) {
    places.hold = HoldInodeOp::Start(deps_.scheduler, deps_.timers, deps_.time.now(), inode);
    reserved_until_[inode] = deps_.time.now() + kReserveNanos;
  } else if (waiter != Waiter::kBlockedWriter) {
    places.limits = &limits_;
  }
  if (places.limits == nullptr) {
    ++awaited_;
  } else if (!places.limits->Start(places.servers, places.weight)) {
    return false;
  }
  Claim(chunk);
  if (plan.action == RepairAction::kConfigure) {
    Replace(chunk, plan, places);
  } else {
    SyncMember(chunk, record, plan, places);
  }
  return true;
}

RepairSteps::MoveStart RepairSteps::Move(ChunkId chunk, ServerId from, ServerId to, const std::string& reason,
                                         const MoveOptions& options, std::function<void(bool)> done) {
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || busy_.Contains(chunk) || record->pending_epoch() != 0 ||
      deps_.reconfigurations.AtWork(chunk) || loop_.attempts.targets().Waiting(to, deps_.time.now()) != nullptr || loop_.peers.Hung(to)) {
    return MoveStart::kNotNow;
  }
  const ChunkFacts facts = loop_.assessor.FactsOf(chunk, *record);
  if (!options.present && !loop_.assessor.HasRoomForMove(to, facts)) return MoveStart::kNotNow;
  if (loop_.assessor.PlanOf(facts).action != RepairAction::kNothing) return MoveStart::kNotNow;
  RepairPlan plan;
  plan.action = RepairAction::kReplace;
  plan.wish = true;
  plan.target = to;
  plan.reason = reason;
  plan.job = options.present ? "return" : "rebalance";
  plan.present = options.present;
  plan.same_bytes = options.same_bytes;
  plan.bytes_per_second = RateOfCopy(options.bytes_per_second, record->length());
  plan.write_quorum = record->write_quorum();
  for (uint32_t member : record->members()) {
    plan.sources.push_back(ServerId(member));
    if (ServerId(member) != from) plan.members.push_back(ServerId(member));
  }
  plan.members.push_back(to);
  plan.coded = IsCoded(*record);
  plan.position = PositionOf(StoredIdAt(chunk, *record, from));
  plan.valid_copies = static_cast<uint32_t>(plan.sources.size());
  const Places places = PlacesFor(plan, record->length());
  const bool small = record->length() <= kSmallChunkBytes;
  if (!limits_.HasRoom() || limits_.Full(places.servers, places.weight) ||
      (small && limits_.Taken(to) > options.small_share * limits_.Limit(to)))
    return MoveStart::kNoPlace;
  if (!Execute(chunk, *record, plan)) return MoveStart::kNotNow;
  move_done_[chunk] = std::move(done);
  return MoveStart::kStarted;
}

void RepairSteps::SyncMember(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan,
                               const Places& places) {
  proto::ChunkCommand command;
  command.set_chunk(chunk.value());
  auto* sync = command.mutable_sync();
  // A fresh one: the replica may have promised more than the record's epoch (a floor after a power loss, or
  // an attempt to change the configuration that was given up), and would refuse that.
  sync->set_epoch(deps_.ids.NextEpoch().value());
  *sync->mutable_base() = record.sealed();
  sync->set_length(record.length());
  if (record.has_lineage()) *sync->mutable_lineage() = record.lineage();
  if (plan.same_bytes != Stamp{}) *sync->mutable_same_bytes() = ToProto(plan.same_bytes);
  loop_.assessor.OnCopyStarted(record, plan.target);
  const bool awaited = places.limits == nullptr;
  // The limit is that of a whole slot, which several smaller copies share.
  const uint64_t of_slot = awaited ? 0 : deps_.options.repair_bytes_per_second;
  const uint64_t limit =
      of_slot == 0 ? 0 : std::max<uint64_t>(1, of_slot / (RepairLimits::kFull / places.weight));
  sync->set_rate_bytes_per_s(limit == 0 || plan.bytes_per_second == 0 ? std::max(limit, plan.bytes_per_second)
                                                                      : std::min(limit, plan.bytes_per_second));
  const bool endangered = plan.valid_copies <= MembersToRead(record) && !plan.wish;
  const bool own_rate = plan.bytes_per_second != 0;  // of the rebalancer, which looks after clients itself
  sync->set_urgency(awaited || own_rate ? proto::COPY_NOW : endangered ? proto::COPY_ENDANGERED : proto::COPY_BACKGROUND);
  const ServerId first = places.servers.back();
  *sync->add_sources() = deps_.servers.Address(*deps_.servers.Find(first));
  for (ServerId source : plan.sources) {
    if (source != first) *sync->add_sources() = deps_.servers.Address(*deps_.servers.Find(source));
  }
  deps_.history.Add(chunk, deps_.time.wall(),
                    "sync of " + ToString(plan.target) + " to " + ToString(FromProto(record.sealed())) + " from " +
                        ToString(first) + ": " + plan.reason);
  loop_.peers.OnCopyStarted(plan.target, record.length());
  const int64_t deadline_ns = deps_.time.now() + loop_.peers.CopyTimeoutNanos(plan.target, sync->rate_bytes_per_s());
  if (IsCoded(record)) {
    proto::ChunkCommand fetch = ColdOrder(proto::ColdCommand::FETCH, record, deps_.stripes.Locate(chunk), Epoch(sync->epoch()), sync->urgency());
    fetch.mutable_cold()->set_position(plan.position);
    fetch.mutable_cold()->set_rate_bytes_per_s(sync->rate_bytes_per_s());
    // Or a block that is bad in the others would pass for an outage.
    for (auto& source : *fetch.mutable_cold()->mutable_layout()->mutable_sources()) {
      if (!deps_.servers.IsUp(ServerId(source.server()))) source.Clear();
    }
    command = std::move(fetch);
  }
  const uint64_t room = plan.present ? 0 : StoredBytesPerMember(record);
  deps_.room.BeginCopy(plan.target, room);
  if (const ServerInfo* target = deps_.servers.Find(plan.target); target->mixed) {
    std::string tag = loop_.assessor.FactsOf(chunk, record).storage_class;
    if (tag.empty() && plan.wish && !plan.present)
      tag = deps_.room.class_pressure().LeastNeededTag(plan.target);
    deps_.commander.TellClass(target, plan.coded ? FragmentId(chunk, plan.position) : chunk, tag);
  }
  const uint64_t call = deps_.commander.Send(
      plan.target, std::move(command), deadline_ns,
      [this, chunk, plan, room, sealed = FromProto(record.sealed())](const CommandOutcome& outcome) {
        const RunningCopy copy = std::move(copies_.extract(chunk).mapped());
        deps_.room.EndCopy(plan.target, room);
        loop_.peers.OnCopyEnded(plan.target, copy.bytes);
        if (outcome.status.ok() && !copy.rate_limited)
          copy.bytes <= kSmallChunkBytes ? speed_.CountSmall() : speed_.CountLarge(outcome.bytes_transferred);
        OnCopied(chunk, sealed, plan, copy.places, outcome);
      });
  copies_[chunk] = {call, record.length(), places, own_rate || plan.present, plan.job};
}

void RepairSteps::OnCopied(ChunkId chunk, Stamp stamp, const RepairPlan& plan, const Places& places, const CommandOutcome& outcome) {
  CountTransfer(chunk, plan.target, outcome);
  if (plan.wish) loop_.stats.CountMovedBytes(outcome.bytes_transferred);
  if (outcome.refused_here) loop_.attempts.targets().Refused(plan.target, outcome.status.message(), deps_.time.now());
  // A move that was never activated left the same writes there under a newer epoch. Only a still newer one can replace them.
  const bool ahead = outcome.status.code() == StatusCode::kStaleReplica && outcome.has_info && !plan.coded &&
                     outcome.info.accepted != stamp && HasSealedBytes(outcome.info.accepted, stamp);
  if (ahead && plan.action == RepairAction::kReplace && !plan.wish) {
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    if (record && deps_.forgotten.SealIsLast(chunk, *record)) return Replace(chunk, plan, places);
  }
  if (!outcome.status.ok()) {
    CAIRN_LOG(Warning, "sync of chunk {} to {} failed: {}", ToString(chunk), ToString(plan.target), outcome.status.ToString());
    const StatusCode code = outcome.status.code();
    if (code == StatusCode::kTimeout) loop_.peers.OnTimeout(places.servers.back());
    if (ahead && plan.action == RepairAction::kCopySpare) {
      deps_.evidence.AddSpare(chunk, plan.target, outcome.info.accepted);
    } else if (code == StatusCode::kCorrupt || code == StatusCode::kStaleReplica || code == StatusCode::kUnknownChunk) {
      // A source that could not give the bytes may be the one that is wrong.
      deps_.evidence.ForgetSpares(chunk);
      for (ServerId source : plan.sources) deps_.audit.Query(chunk, source);
    }
    const auto now = ChunkRecordOf(deps_.meta, chunk);
    if (plan.coded) deps_.audit.LookForSurplus(FragmentId(chunk, plan.position), plan.target);
    if (now) deps_.stripes.ForgetSpares(chunk, *now);
    const bool changed = now && (now->state() == proto::CHUNK_OPEN || FromProto(now->sealed()) != stamp);
    Finish(chunk, places, false, changed && plan.action != RepairAction::kCopySpare);
    if (RepairAttempts::Failure* tried = loop_.attempts.Find(chunk)) {
      tried->corrupt = code == StatusCode::kCorrupt;
      if (code == StatusCode::kCancelled && !outcome.answered) tried->not_before_ns = 0;  // abandoned here
    }
    return;
  }
  loop_.attempts.targets().Forget(plan.target);
  if (plan.coded) {
    return deps_.stripes.Record(chunk, stamp, plan, [this, chunk, places, moved = plan.wish](bool recorded) {
      if (recorded) moved ? loop_.stats.CountMovedChunk() : loop_.stats.CountRepairedChunk();
      Finish(chunk, places, recorded);
    });
  }
  if (plan.action == RepairAction::kReplace) return Replace(chunk, plan, places);
  if (plan.action == RepairAction::kCopySpare) {
    deps_.evidence.AddSpare(chunk, plan.target, stamp);
    deps_.audit.LookForSurplus(chunk, plan.target);  // it is erased if the chunk becomes whole without it
    return Finish(chunk, places, deps_.evidence.Spares(chunk).contains(plan.target));
  }
  deps_.audit.Clear(chunk, plan.target);
  const bool recorded = deps_.audit.AddCarrier(chunk, stamp, plan.target);
  if (recorded) loop_.stats.CountRepairedChunk();
  Finish(chunk, places, recorded);
}

void RepairSteps::Replace(ChunkId chunk, const RepairPlan& plan, const Places& places) {
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || record->state() != proto::CHUNK_SEALED || deps_.reconfigurations.AtWork(chunk)) {
    Finish(chunk, places, false);  // changed meanwhile; the copy is surplus, and erased as such
    return;
  }
  // It would wait for all of them, and who writes to the chunk would wait for it.
  const auto down = [this](ServerId server) { return !deps_.servers.IsUp(server); };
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
  request.give_up_ns = deps_.time.now() + deps_.options.write_timeout_ms * kNanosPerMilli;
  deps_.reconfigurations.Start(std::move(request), [this, chunk, plan, places](const Status& status) {
    if (status.ok()) {
      plan.wish ? loop_.stats.CountMovedChunk() : loop_.stats.CountRepairedChunk();
    } else {
      CAIRN_LOG(Warning, "replacement of a replica of chunk {} failed: {}", ToString(chunk),
                status.ToString());
    }
    Finish(chunk, places, status.ok());
  });
}

void RepairSteps::Finish(ChunkId chunk, const Places& places, bool ok, bool overtaken) {
  busy_.Erase(chunk);
  if (places.limits == nullptr) {
    --awaited_;
  } else {
    places.limits->Finish(places.servers, places.weight);
  }
  HoldInodeOp::Release(deps_.scheduler, places.hold);
  if (places.hold != 0) {
    if (auto record = ChunkRecordOf(deps_.meta, chunk)) reserved_until_.erase(InodeId(record->inode()));
  }
  if (!ok && !places.servers.empty()) deps_.audit.LookForSurplus(chunk, places.servers.front());  // a copy that was made for nothing
  if (auto move = move_done_.find(chunk); move != move_done_.end()) {
    auto done = std::move(move->second);
    move_done_.erase(move);
    loop_.look(chunk);
    loop_.pump_soon();  // first, so that repairs and drains are offered the slot before the next move
    done(ok);
    return;  // nothing to retry: the chunk lacks nothing
  }
  if (ok) {
    loop_.attempts.Forget(chunk);
    loop_.look(chunk);
  } else {
    const ServerId target = places.servers.empty() ? ServerId{} : places.servers.front();
    loop_.queue.Add(chunk, 0, loop_.attempts.OnFailed(chunk, target, overtaken, deps_.time.now()));
  }
  if (places.weight >= RepairLimits::kAlone && ok) return loop_.pump();
  loop_.pump_soon();
}

void RepairSteps::CountTransfer(ChunkId chunk, ServerId server, const CommandOutcome& outcome) {
  loop_.stats.CountTransfer(outcome.bytes_transferred, outcome.bytes_differing);
  deps_.history.Add(chunk, deps_.time.wall(),
                    "sync of " + ToString(server) + ": " + outcome.status.ToString() + ", " +
                        std::to_string(outcome.bytes_transferred) + " bytes sent, " + std::to_string(outcome.bytes_differing) +
                        " differed");
}

}  // namespace cairn::master
