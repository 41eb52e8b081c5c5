#include "master/repair/repair_manager.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/log.h"
#include "master/chunks/chunk_evidence.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/chunks/recover_op.h"
#include "master/repair/chunk_policy.h"
#include "master/repair/copy_slots.h"
#include "master/repair/power_loss.h"
#include "master/repair/replica_audit.h"
#include "master/repair/stripes.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/spare_room.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kWishRetryNanos = 10 * kNanosPerSecond;
constexpr int64_t kWaitPerChunkNanos = kNanosPerMilli;  // no more than a thousand are looked at again in a second
constexpr size_t kInterruptedPage = 1000;
constexpr int64_t kInterruptedPauseNanos = 10 * kNanosPerMilli;
constexpr size_t kDuePerPump = 64;
constexpr size_t kTriesPerPump = 256;  // then clients have their turn
constexpr uint32_t kMostSmallCopies = 2048;  // they cost the master's time, which does not grow with the disks
constexpr uint32_t kOverloadedRepairs = 4;   // so that lasting overload does not stop repair

bool Carries(const proto::ChunkRecord& record, ServerId server) {
  return std::find(record.carriers().begin(), record.carriers().end(), server.value()) !=
         record.carriers().end();
}

struct Present {
  uint32_t away = 0;  // down, or up without having said what it has
  uint32_t in_service = 0;
};

Present CountServers(const ServerRegistry& servers) {
  Present present;
  for (const auto& [id, server] : servers.all()) {
    if (server.mode == proto::SERVER_REMOVED) continue;
    ++present.in_service;
    if (!server.reported) ++present.away;
  }
  return present;
}

}  // namespace

RepairManager::RepairManager(const Deps& deps)
    : deps_(deps),
      queue_(deps_.options.repair_queue_capacity),
      limits_(ServerCopySlots(deps_.options, 1),
              MaxRepairs()),
      writers_limits_(1, MaxRepairs()),
      peers_({deps_.options, deps_.time, deps_.servers, deps_.commander}),
      scanner_(deps_.meta, deps_.servers, [this](ChunkId chunk) { Evaluate(chunk, false); }),
      looking_on_(deps_.time.clock(), deps_.timers, [this] { return LookOn(); }) {}

void RepairManager::Forget(ChunkId chunk) {
  queue_.Remove(chunk);
  stats_.SetHealth(chunk, {});
  attempts_.erase(chunk);
  lower_since_.erase(chunk);
  deps_.evidence.Forget(chunk);
  deps_.audit.ForgetChunk(chunk);
}

void RepairManager::OnServerUp() {
  const Present present = CountServers(deps_.servers);
  hold_.OnChange(deps_.time.now(), present.away, present.in_service);
}

void RepairManager::OnServerDown(ServerId server) {
  const Present present = CountServers(deps_.servers);
  hold_.OnChange(deps_.time.now(), present.away, present.in_service);
  scanner_.Scan(server);
}

void RepairManager::OnServerReported(ServerId server) {
  refusing_.Forget(server);
  // At the start of a term one pass over all chunks serves every server.
  if (hold_.over() || !scanner_.all_ahead()) scanner_.Scan(server);
  Pump();
}

bool RepairManager::comparing() const { return deps_.audit.comparing(); }

// Members may have promised or begun the procedure's epoch, so each is run again.
void RepairManager::ResumeInterrupted(ChunkId after) {
  const std::vector<ChunkId> page = ReconfiguringChunks(deps_.meta, after, kInterruptedPage);
  for (const ChunkId chunk : page) Look(chunk);
  if (page.size() < kInterruptedPage) return;
  deps_.timers.At(deps_.time.clock().NowNanos() + kInterruptedPauseNanos, [this, last = page.back()] { ResumeInterrupted(last); });
}

void RepairManager::StartScan() { scanner_.Scan(ServerId{}); }

uint32_t RepairManager::MaxRepairs() const { return ClusterCopySlots(deps_.options, deps_.servers); }

void RepairManager::SetLimits() {
  const uint32_t slots = MaxRepairs();
  limits_.SetClusterLimit(slots);
  writers_limits_.SetClusterLimit(slots);
  limits_.SetMostRunning(deps_.options.max_repairs ? UINT32_MAX : slots + kMostSmallCopies);
  for (const auto& [id, server] : deps_.servers.all()) limits_.SetServerLimit(id, ServerCopySlots(deps_.options, WorkingDisks(server)));
}

void RepairManager::Tick() {
  SetLimits();
  MeasureCopies();
  AbandonHungCopies();
  stats_.MeasureSpeed(deps_.time.now(), limits_.running() > 0);
  const bool held = !hold_.over();
  if (!hold_.Over(deps_.time.now(), CountServers(deps_.servers).away)) return;
  if (held) {  // who is missing since the master started never went down
    for (const auto& [id, server] : deps_.servers.all()) {
      if (!server.up) scanner_.Scan(id);
    }
  }
  std::erase_if(reserved_until_,
                [&](const auto& entry) { return entry.second <= deps_.time.now(); });  // of files that are gone
  if (scans_.TakeDue(deps_.time.now())) StartScan();
  if (scanner_.scanning_all()) scans_.OnScanning(deps_.time.now(), CountersOf(deps_.meta).chunks);
  if (queue_.waiting() > deps_.options.repair_queue_capacity / 2) ScanSoon();  // they leave RefillQueue no room
  looking_on_.Run();
  Pump();
}

bool RepairManager::LookOn() {
  if (!hold_.over()) return false;
  // What is known to have changed does not wait for the rest.
  scanner_.RunLooks();
  const std::vector<ChunkId> waited = queue_.Waited(deps_.time.now(), RepairScanner::kStep);
  for (ChunkId chunk : waited) Evaluate(chunk, false);
  scanner_.RunScans();
  const bool refilling = RefillQueue();
  if (!pumping_ && queue_.size() > queue_.waiting()) PumpAt(deps_.time.now());
  if (deps_.time.overloaded()) return scanner_.urgent();  // the rest advances by one step a tick
  return scanner_.scanning() || refilling || waited.size() == RepairScanner::kStep;
}

bool RepairManager::RefillQueue() {
  if (queue_.TakeOverflow()) refill_ = stats_.Begin();
  for (size_t i = 0; i < RepairScanner::kStep; ++i) {
    if (!refill_ || queue_.size() > deps_.options.repair_queue_capacity / 2) return false;
    if (!queue_.Contains(refill_->chunk)) Evaluate(refill_->chunk, false);
    refill_ = stats_.Next(*refill_);
  }
  return true;
}

bool RepairManager::CountChanges() {
  while (hold_.over() && scanner_.looking() && !deps_.timers.RoundIsSpent()) scanner_.RunLooks();
  return !scanner_.looking();
}

ChunkFacts RepairManager::FactsOf(ChunkId chunk, const proto::ChunkRecord& record) const {
  ChunkFacts facts;
  facts.chunk = chunk;
  facts.family = record.lineage().family();
  facts.bytes = BytesPerMember(record);
  facts.open = record.state() == proto::CHUNK_OPEN;
  const auto tried = attempts_.find(chunk);
  facts.recovering =
      deps_.reconfigurations.AtWork(chunk) || record.state() == proto::CHUNK_DAMAGED;
  facts.replicas = record.replicas();
  facts.write_quorum = record.write_quorum();
  auto policy = PolicyOfChunk(deps_.meta, record);
  if (policy.ok()) {
    facts.replicas = policy->replicas();
    facts.wanted_quorum = policy->write_quorum();
    facts.scatter_width = policy->scatter_width();
    facts.storage_class = policy->storage_class();
    facts.allowed = ServersOf(*policy);
    auto domain = ParseFailureDomain(policy->failure_domain());
    if (domain.ok()) facts.domain = *domain;
  }
  for (uint32_t value : record.members()) {
    MemberFacts member;
    member.server = ServerId(value);
    const ServerInfo* server = deps_.servers.Find(member.server);
    const ReplicaDifference* difference = deps_.audit.Find(chunk, member.server);
    member.carried = Carries(record, member.server);
    member.failed_last = tried != attempts_.end() && tried->second.target == member.server;
    if (server != nullptr) {
      member.removed = server->mode == proto::SERVER_REMOVED;
      member.leaving = member.removed || server->mode == proto::SERVER_DRAINING;
      if (server->in_maintenance())
        member.away_until_ns = deps_.time.now() + server->maintenance_until_wall_ns - deps_.time.wall();
      member.loading = server->loading.until_ns > std::max(member.away_until_ns, deps_.time.now());
      if (member.loading) member.away_until_ns = server->loading.until_ns;
    }
    if (server == nullptr || !server->up) {
      member.condition = ReplicaCondition::kDown;
      member.down_since_ns = server == nullptr ? 0 : server->down_since_ns;
    } else if (difference != nullptr) {
      member.condition = difference->condition;
      // After a failed attempt elsewhere, its own server gets a turn.
      const bool lost = member.condition == ReplicaCondition::kMissing || member.condition == ReplicaCondition::kReadOnly;
      member.lost_disk = lost && server->lost_disk() && (tried == attempts_.end() || member.failed_last);
    } else if (!server->reported) {
      // Just back: what it has is known when its report is complete, which is not waited for without end.
      member.condition = ReplicaCondition::kDown;
      member.down_since_ns = server->registered_ns;
    } else if (!facts.open && !member.carried) {
      member.condition = ReplicaCondition::kStale;
    }
    facts.members.push_back(member);
  }
  facts.seal_is_last = deps_.forgotten.SealIsLast(chunk, record);
  for (const auto& [server, stamp] : deps_.evidence.Spares(chunk)) {
    if (stamp == FromProto(record.sealed()) && !IsMember(record, server) && deps_.servers.IsUp(server)) facts.spares.push_back(server);
  }
  if (record.aged() && policy.ok() && !policy->cold().storage_class().empty()) {
    if (const auto warm = WarmPolicyOfChunk(deps_.meta, record); warm.ok()) facts.warm_class = warm->storage_class();
  }
  if (IsCoded(record)) deps_.stripes.AddFacts(record, &facts);
  return facts;
}

void RepairManager::OnCopyOutside(ServerId server, const replication::ReplicaInfo& info, const proto::ChunkRecord& record) {
  if (info.corrupt || info.accepted == Stamp{} || info.accepted < FromProto(record.sealed())) return;
  if (IsFragment(info.chunk) != IsCoded(record)) return;
  deps_.evidence.AddSpare(info.chunk, server, info.accepted);
  Look(WholeChunkOf(info.chunk));
}

bool RepairManager::HealingFailed(ChunkId chunk) const {
  const auto tried = attempts_.find(chunk);
  return tried != attempts_.end() && tried->second.corrupt;
}

RepairPlan RepairManager::PlanOf(const ChunkFacts& facts) const {
  const RepairOptions options{.grace_ns = deps_.options.repair_grace_ms * kNanosPerMilli,
                              .retry_ns = WaitNanos(kRetryBaseNanos),
                              .wish_retry_ns = WaitNanos(kWishRetryNanos)};
  // Most chunks are healthy, or wait for a member to return. Neither depends on the other servers.
  std::vector<ServerId> members;
  for (const MemberFacts& member : facts.members) {
    if (member.condition == ReplicaCondition::kCurrent || member.condition == ReplicaCondition::kDown) members.push_back(member.server);
  }
  if (members.size() == facts.members.size() && facts.spares.empty()) {
    ChunkFacts alone = facts;
    alone.scatter_width = 0;  // or the copysets would be built anew
    RepairPlan plan = PlanRepair(alone, deps_.servers.ForPlacement(members, facts.storage_class, facts.allowed), options, 0, deps_.time.now());
    if ((plan.action == RepairAction::kNothing || plan.action == RepairAction::kWait) && !plan.stuck && !plan.wish) return plan;
  }
  auto servers = deps_.servers.ForPlacement(facts.storage_class, facts.allowed);
  for (PlacementServer& server : servers) {
    if (const TargetBackoff::Pause* pause = refusing_.Waiting(server.server, deps_.time.now())) {
      server.refuses_until_ns = pause->until_ns;
      server.refusal = pause->why;
    } else if (peers_.Hung(server.server)) {
      server.refuses_until_ns = deps_.time.now() + options.retry_ns;
      server.refusal = "its disk does not respond";
    }
  }
  RepairPlan plan = PlanRepair(facts, servers, options, facts.chunk.value(), deps_.time.now());
  const bool optional = plan.wish && plan.target && std::ranges::none_of(facts.members, &MemberFacts::leaving);
  if (optional && !deps_.room.MayBorrow(plan.target, facts.bytes)) {
    for (PlacementServer& server : servers) server.full |= !deps_.room.MayBorrow(server.server, facts.bytes);
    plan = PlanRepair(facts, servers, options, facts.chunk.value(), deps_.time.now());
  }
  if (plan.stuck && facts.warm_class && !plan.wish) {
    ChunkFacts warm = facts;
    warm.storage_class = *std::exchange(warm.warm_class, std::nullopt);
    const RepairPlan instead = PlanOf(warm);
    // Not a move back from the cold class, which the next plan would undo.
    if (instead.target && !instead.wish) return instead;
  }
  if (facts.family == 0 || (plan.action != RepairAction::kReplace && plan.action != RepairAction::kCopySpare)) return plan;
  // Beside its relatives the copy takes only the room of what differs.
  std::set<ServerId> homes;
  for (const ChunkId relative : ChunksOfFamily(deps_.meta, facts.family)) {
    if (const auto record = ChunkRecordOf(deps_.meta, relative)) homes.insert(record->members().begin(), record->members().end());
  }
  if (const auto last = family_targets_.find(facts.family); last != family_targets_.end()) homes.insert(last->second);
  for (PlacementServer& server : servers) server.accepting = server.accepting && server.reachable && homes.contains(server.server);
  RepairPlan together = PlanRepair(facts, servers, options, facts.family, deps_.time.now());
  return together.action == plan.action ? together : plan;
}

int64_t RepairManager::WaitNanos(int64_t least_ns) const {
  return std::max(least_ns, static_cast<int64_t>(queue_.waiting()) * kWaitPerChunkNanos);
}

bool RepairManager::Reserved(InodeId inode) const {
  const auto found = reserved_until_.find(inode);
  return found != reserved_until_.end() && deps_.time.now() < found->second;
}

void RepairManager::Evaluate(ChunkId chunk, bool may_start) {
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || record->state() == proto::CHUNK_DELETING) {
    Forget(chunk);
    return;
  }
  if (busy_.contains(chunk)) return;
  if (ResumeProcedure(chunk, *record)) return;
  if (!may_start) TellClasses(chunk, *record);
  const ChunkFacts facts = FactsOf(chunk, *record);
  const RepairPlan plan = PlanOf(facts);
  const bool open = record->state() == proto::CHUNK_OPEN;
  const ReconfigureOp* procedure = deps_.reconfigurations.Running(chunk);
  const bool undecided = procedure != nullptr && procedure->Undecided() && procedure->request().give_up_ns == 0;
  stats_.SetHealth(
      chunk, {.below_quorum = plan.valid_copies < facts.write_quorum,
              .below_policy = plan.valid_copies < facts.replicas,
              .stuck = plan.valid_copies < facts.replicas && (plan.stuck || (plan.valid_copies == 0 && HealingFailed(chunk))),
              .damaged = record->state() == proto::CHUNK_DAMAGED || undecided ||
                         SurvivalOf(facts).lacks_blocks(HealingFailed(chunk)),
              .misplaced = plan.wish,
              .violated = plan.wish && (!facts.warm_class || plan.stuck) ? ViolatedRule(facts, deps_.servers) : PolicyRule::kNone});
  if (plan.valid_copies == 0 && !IsCoded(*record)) {
    // The seal may survive on a server whose comparison has not come this far.
    if (deps_.audit.AllCopiesKnown(chunk) && deps_.power_loss.SealIsGone(facts, *record)) deps_.power_loss.Enqueue(chunk);
  }
  if (facts.recovering && Preserve(chunk, *record)) return;
  if (plan.action == RepairAction::kNothing) {
    if (!open) deps_.evidence.Forget(chunk);
    deps_.stripes.ForgetSpares(chunk, *record);
    queue_.Remove(chunk);
    attempts_.erase(chunk);
    lower_since_.erase(chunk);
    return;
  }
  const uint32_t rank = RepairQueue::RankOf(plan, facts);
  if (open) {
    auto [since, first] = lower_since_.try_emplace(chunk, deps_.time.now());
    const int64_t due = std::max(since->second + deps_.options.lower_writer_after_ms * kNanosPerMilli, PauseOf(chunk));
    queue_.Remove(chunk);
    // Worth a recall of the writer's lease only if there is something to repair it with.
    if (plan.action == RepairAction::kWait || !WorthLowering(chunk, *record)) {
      queue_.Add(chunk, std::max(rank, RepairQueue::kWaits), std::max(due, deps_.time.now() + WaitNanos(kRetryBaseNanos)));
      return;
    }
    queue_.Add(chunk, rank, std::max(due, deps_.time.now() + (may_start ? kRetryBaseNanos : 0)));
    if (may_start && deps_.time.now() >= due) LowerWriter(*record);
    return;
  }
  // A chunk that is sealed and opened all the time, as by two mounts in turn, would win every race against its repair.
  const auto tried = attempts_.find(chunk);
  const bool lowered = lower_since_.erase(chunk) > 0 || (tried != attempts_.end() && tried->second.overtaken);
  if (plan.action == RepairAction::kWait) {
    queue_.Remove(chunk);
    queue_.Add(chunk, rank, plan.not_before_ns);
    return;
  }
  if (may_start && deps_.time.now() >= PauseOf(chunk) && Execute(chunk, *record, plan, lowered ? Waiter::kLoweredWriter : Waiter::kNobody)) return;
  // What it waited for may just have come; only the pause after a failed attempt is kept. One that was tried in vain (its servers are busy,
  // its file is) goes behind the others: they may have other servers.
  if (may_start || !attempts_.contains(chunk) || queue_.Waits(chunk)) queue_.Remove(chunk);
  const InodeId inode(record->inode());
  if (!queue_.Contains(chunk) && (InUse(chunk, inode) || (may_start && peers_.NeedsHungServer(plan)))) {
    queue_.Add(chunk, RepairQueue::kWaits + rank, std::max(deps_.time.now() + WaitNanos(kElsewhereNanos), PauseOf(chunk)));
    return;
  }
  if (!queue_.Contains(chunk)) queue_.Add(chunk, rank, std::max(deps_.time.now(), PauseOf(chunk)), lowered);
  const Places places = PlacesFor(plan, record->length());
  queue_.Park(chunk, limits_.Full(places.servers, places.weight), places.weight);
}

int64_t RepairManager::PauseOf(ChunkId chunk) const {
  const auto tried = attempts_.find(chunk);
  return tried == attempts_.end() || tried->second.overtaken ? 0 : tried->second.not_before_ns;
}

bool RepairManager::ResumeProcedure(ChunkId chunk, const proto::ChunkRecord& record) {
  if (IsCoded(record) || deps_.reconfigurations.AtWork(chunk) || deps_.deletes.Concerns(chunk))
    return false;
  if (record.writer_lease() != 0 || record.state() == proto::CHUNK_OPEN) {
    const auto lease = WriteLeaseOf(deps_.meta, InodeId(record.inode()));
    if (!lease || lease->vanished) deps_.recoveries.Ensure(InodeId(record.inode()));
    return false;
  }
  if (record.state() != proto::CHUNK_DAMAGED && record.pending_epoch() == 0) return false;
  ReconfigureRequest request;
  request.chunk = chunk;
  request.purpose = replication::ReconfigurePurpose::kRepair;
  request.reason = record.state() == proto::CHUNK_DAMAGED ? "damaged: waits for members that hold its data"
                                                          : "a procedure that was interrupted is run again";
  deps_.reconfigurations.Start(std::move(request), nullptr);
  return true;
}

bool RepairManager::WorthLowering(ChunkId chunk, const proto::ChunkRecord& record) {
  proto::ChunkRecord as_sealed = record;
  as_sealed.set_state(proto::CHUNK_SEALED);
  as_sealed.clear_carriers();
  for (uint32_t member : record.members()) as_sealed.add_carriers(member);
  const RepairPlan plan = PlanOf(chunk, as_sealed);
  if (plan.action == RepairAction::kNothing || plan.action == RepairAction::kWait || peers_.NeedsHungServer(plan)) return false;
  return plan.action == RepairAction::kConfigure || !peers_.TooSlow(plan.target);  // that one when its writer is behind it
}

void RepairManager::LowerWriter(const proto::ChunkRecord& record) {
  const InodeId inode(record.inode());
  const SessionId writer = deps_.leases.Writer(inode);
  if (!writer || awaited_ >= MaxRepairs()) return;
  deps_.broker.SendRecalls(deps_.leases.RecallOne(inode, writer, LeaseMode::kNone, false, deps_.time.now()));
}

void RepairManager::OnSealed(ChunkId chunk) {
  if (!hold_.over() || !lower_since_.contains(chunk)) {
    Look(chunk);
    return;
  }
  Evaluate(chunk, true);
}

bool RepairManager::IsShed(ChunkId chunk) const {
  return deps_.time.overloaded() && queue_.Rank(chunk) >= (limits_.running() < kOverloadedRepairs ? RepairQueue::kWishes : RepairQueue::kSafe);
}

void RepairManager::Pump() {
  if (pumping_ || !hold_.over()) return;
  pumping_ = true;
  const auto has_room = [this](ServerId server, uint32_t weight) { return limits_.HasRoom(server, weight); };
  const size_t running = busy_.size();
  for (size_t tried = 0; tried < kTriesPerPump && limits_.HasRoom();) {
    const std::vector<ChunkId> due = queue_.Due(deps_.time.now(), kDuePerPump, has_room);
    if (due.empty() || IsShed(due.front())) break;
    tried += std::max(due.size(), RepairScanner::kStep);
    for (ChunkId chunk : due) {
      if (limits_.HasRoom() && !IsShed(chunk)) Evaluate(chunk, true);
    }
    if (deps_.timers.RoundIsSpent()) break;
  }
  // Batches finish faster than background slices find work, so look at as many chunks as were started.
  const size_t now_running = busy_.size();
  for (size_t looked = RepairScanner::kStep; running + looked <= now_running && !deps_.timers.RoundIsSpent() && LookOn();) looked += RepairScanner::kStep;
  if (now_running > running) PumpAt(deps_.time.now() + kNanosPerMilli);
  pumping_ = false;
}

// Timers run at the end of a round, so the slots of a whole batch are given out together, and form a batch again.
void RepairManager::PumpAt(int64_t when_ns) {
  if (std::exchange(pump_armed_, true)) return;
  deps_.timers.At(when_ns, [this] {
    pump_armed_ = false;
    Pump();
  });
}

RepairManager::Counters RepairManager::counters() const {
  Counters result = stats_.counters();
  result.running = limits_.running() + hung_limits_.running() + awaited_;
  result.queued = queue_.size();
  return result;
}

std::string RepairManager::NextAttempt(ChunkId chunk) {
  if (busy_.contains(chunk)) return "a repair is running";
  if (const ReconfigureOp* running = deps_.reconfigurations.Running(chunk)) return running->WaitReason();
  const auto when = queue_.NotBefore(chunk);
  if (!when) return "";
  auto record = ChunkRecordOf(deps_.meta, chunk);
  const std::string reason = record ? PlanOf(chunk, *record).reason : "";
  return (*when <= deps_.time.now() ? std::string("as soon as a place is free")
                                    : "in " + FormatSeconds(*when - deps_.time.now())) +
         (reason.empty() ? "" : ": " + reason);
}

}  // namespace cairn::master
