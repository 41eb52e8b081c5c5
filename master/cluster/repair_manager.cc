#include "master/cluster/repair_manager.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/cluster/forgotten_writes.h"
#include "master/cluster/power_loss.h"
#include "master/cluster/replica_audit.h"
#include "master/core/core.h"
#include "master/core/delete_procedure.h"
#include "master/core/reconfigure_op.h"
#include "master/core/recover_op.h"
#include "master/health/chunk_policy.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr size_t kStep = 16;  // chunks that are looked at in one step of LookOn, of each kind
constexpr size_t kMaxLooks = 100'000;
constexpr int64_t kScanPeriodNanos = 60 * kNanosPerSecond;
constexpr int64_t kWishRetryNanos = 10 * kNanosPerSecond;
constexpr int64_t kWaitPerChunkNanos = kNanosPerMilli;  // no more than a thousand are looked at again in a second
constexpr size_t kDuePerPump = 64;
constexpr size_t kTriesPerPump = 256;  // then clients have their turn

bool Carries(const proto::ChunkRecord& record, ServerId server) {
  return std::find(record.carriers().begin(), record.carriers().end(), server.value()) !=
         record.carriers().end();
}

// Of a chunk without a valid copy: the corrupt ones cannot complete one another.
bool OnlyBadCopies(const ChunkFacts& facts, bool healing_failed) {
  const auto corrupt = std::ranges::count(facts.members, ReplicaCondition::kCorrupt, &MemberFacts::condition);
  return facts.spares.empty() && (corrupt == 1 || (corrupt > 1 && healing_failed));
}

}  // namespace

RepairManager::RepairManager(Core& core)
    : core_(core),
      queue_(core.options().repair_queue_capacity),
      limits_(static_cast<uint32_t>(core.options().max_repairs_per_server),
              static_cast<uint32_t>(core.options().max_repairs)),
      writers_limits_(1, static_cast<uint32_t>(core.options().max_repairs)),
      evidence_(core.options().repair_queue_capacity),
      looking_on_(core.clock(), core.timers(), [this] { return LookOn(); }) {}

void RepairManager::Look(ChunkId chunk) {
  if (looks_.size() >= kMaxLooks) {
    StartScan();
    return;
  }
  if (looking_.insert(chunk).second) looks_.push_back(chunk);
}

void RepairManager::Forget(ChunkId chunk) {
  queue_.Remove(chunk);
  SetHealth(chunk, {});
  attempts_.erase(chunk);
  lower_since_.erase(chunk);
  evidence_.Forget(chunk);
  core_.audit().ForgetChunk(chunk);
}

void RepairManager::OnServerUp() {
  const Present present = CountServers();
  hold_.OnChange(core_.now(), present.away, present.in_service);
}

void RepairManager::OnServerDown(ServerId server) {
  const Present present = CountServers();
  hold_.OnChange(core_.now(), present.away, present.in_service);
  Scan(server);
}

void RepairManager::OnServerReported(ServerId server) {
  refusing_.Forget(server);
  Scan(server);
  Pump();
}

void RepairManager::StartScan() { Scan(ServerId{}); }

// One that is under way is never begun anew: with enough chunks it would not come to its end.
void RepairManager::Scan(ServerId server) {
  const bool down = server && !core_.servers().IsUp(server);
  std::deque<Scanning>& scans = !server ? whole_scan_ : down ? down_scans_ : server_scans_;
  if (server) std::erase_if(down ? server_scans_ : down_scans_, [&](const Scanning& scan) { return scan.server == server; });
  for (Scanning& scan : scans) {
    if (scan.server != server) continue;
    scan.again = scan.cursor != ChunkId{};
    return;
  }
  scans.push_back({server, ChunkId{}});
}

RepairManager::Present RepairManager::CountServers() const {
  Present present;
  for (const auto& [id, server] : core_.servers().all()) {
    if (server.mode == proto::SERVER_REMOVED) continue;
    ++present.in_service;
    if (!server.reported) ++present.away;
  }
  return present;
}

void RepairManager::MeasureSpeed() {
  constexpr double kFollowSeconds = 30;
  const double passed = static_cast<double>(core_.now() - measured_ns_) / 1e9;
  const uint64_t bytes = counters_.repaired_bytes - measured_bytes_;
  measured_bytes_ = counters_.repaired_bytes;
  if (measured_ns_ != 0 && (bytes > 0 || limits_.running() > 0)) {
    busy_seconds_ += passed;
    busy_bytes_ += static_cast<double>(bytes);
    if (busy_seconds_ > kFollowSeconds) {
      busy_seconds_ /= 2;
      busy_bytes_ /= 2;
    }
  }
  measured_ns_ = core_.now();
}

void RepairManager::Tick() {
  AbandonHungCopies();
  MeasureSpeed();
  const bool held = !hold_.over();
  if (!hold_.Over(core_.now(), CountServers().away)) return;
  if (held) {  // who is missing since the master started never went down
    for (const auto& [id, server] : core_.servers().all()) {
      if (!server.up) Scan(id);
    }
  }
  std::erase_if(reserved_until_,
                [&](const auto& entry) { return entry.second <= core_.now(); });  // of files that are gone
  if (core_.now() >= next_scan_ns_) StartScan();
  if (!whole_scan_.empty()) next_scan_ns_ = core_.now() + kScanPeriodNanos;  // from its end: a small one ends before the next look here
  looking_on_.Run();
  Pump();
}

bool RepairManager::LookOn() {
  if (!hold_.over()) return false;
  // What is known to have changed does not wait for the rest.
  RunLooks();
  const std::vector<ChunkId> waited = queue_.Waited(core_.now(), kStep);
  for (ChunkId chunk : waited) Evaluate(chunk, false);
  RunScan(down_scans_.empty() ? &server_scans_ : &down_scans_);
  RunScan(&whole_scan_);
  if (!pumping_ && queue_.size() > queue_.waiting()) PumpAt(core_.now());
  return scanning() || waited.size() == kStep;
}

void RepairManager::RunLooks() {
  for (size_t i = 0; i < kStep && !looks_.empty(); ++i) {
    const ChunkId chunk = looks_.front();
    looks_.pop_front();
    looking_.erase(chunk);
    Evaluate(chunk, false);
  }
}

void RepairManager::RunScan(std::deque<Scanning>* scans) {
  if (scans->empty()) return;
  Scanning scan = scans->front();
  const std::vector<ChunkId> page = scan.server ? ChunksOfServer(core_.txn(), scan.server, scan.cursor, kStep)
                                                : AllChunks(core_.txn(), scan.cursor, kStep);
  if (!page.empty()) scans->front().cursor = page.back();
  for (ChunkId chunk : page) Evaluate(chunk, false);
  scan.again = scans->front().again;
  scans->pop_front();
  if (page.size() == kStep) {
    scan.cursor = page.back();
    scans->push_back(scan);
  } else if (scan.again) {
    scans->push_back({scan.server, ChunkId{}});
  }
}

ChunkFacts RepairManager::FactsOf(ChunkId chunk, const proto::ChunkRecord& record) const {
  ChunkFacts facts;
  facts.chunk = chunk;
  facts.open = record.state() == proto::CHUNK_OPEN;
  const auto tried = attempts_.find(chunk);
  facts.recovering =
      ReconfigureOp::AtWork(core_, chunk) || record.state() == proto::CHUNK_DAMAGED;
  facts.replicas = record.replicas();
  facts.write_quorum = record.write_quorum();
  auto policy = EffectivePolicy(core_.txn(), InodeId(record.inode()));
  if (policy.ok()) {
    facts.replicas = policy->replicas();
    facts.wanted_quorum = policy->write_quorum();
    facts.scatter_width = policy->scatter_width();
    facts.storage_class = policy->storage_class();
    auto domain = ParseFailureDomain(policy->failure_domain());
    if (domain.ok()) facts.domain = *domain;
  }
  for (uint32_t value : record.members()) {
    MemberFacts member;
    member.server = ServerId(value);
    const ServerInfo* server = core_.servers().Find(member.server);
    const ReplicaDifference* difference = core_.audit().Find(chunk, member.server);
    member.carried = Carries(record, member.server);
    member.failed_last = tried != attempts_.end() && tried->second.target == member.server;
    if (server != nullptr) {
      member.removed = server->mode == proto::SERVER_REMOVED;
      member.leaving = member.removed || server->mode == proto::SERVER_DRAINING;
      if (server->in_maintenance())
        member.away_until_ns = core_.now() + server->maintenance_until_wall_ns - core_.wall();
    }
    if (server == nullptr || !server->up) {
      member.condition = ReplicaCondition::kDown;
      member.down_since_ns = server == nullptr ? 0 : server->down_since_ns;
    } else if (difference != nullptr) {
      member.condition = difference->condition;
    } else if (!server->reported) {
      // Just back: what it has is known when its report is complete, which is not waited for without end.
      member.condition = ReplicaCondition::kDown;
      member.down_since_ns = server->registered_ns;
    } else if (!facts.open && !member.carried) {
      member.condition = ReplicaCondition::kStale;
    }
    facts.members.push_back(member);
  }
  facts.seal_is_last = SealIsLast(chunk, record);
  for (const auto& [server, stamp] : evidence_.Spares(chunk)) {
    if (stamp == FromProto(record.sealed()) && !IsMember(record, server) && core_.servers().IsUp(server)) facts.spares.push_back(server);
  }
  return facts;
}

bool RepairManager::SealIsLast(ChunkId chunk, const proto::ChunkRecord& record) const {
  const bool closed = record.sealed().epoch() != 0 && record.writer_lease() == 0 && record.state() != proto::CHUNK_OPEN;
  return closed && core_.forgotten().KnowsLastEpoch(chunk, record) && core_.options().rules.Hold(ServiceRule::kLastCopyIsEnough);
}

void RepairManager::OnCopyOutside(ServerId server, const replication::ReplicaInfo& info, const proto::ChunkRecord& record) {
  if (info.corrupt || info.accepted == Stamp{} || info.accepted < FromProto(record.sealed())) return;
  evidence_.AddSpare(info.chunk, server, info.accepted);
  Look(info.chunk);
}

bool RepairManager::HealingFailed(ChunkId chunk) const {
  const auto tried = attempts_.find(chunk);
  return tried != attempts_.end() && tried->second.corrupt;
}

RepairPlan RepairManager::PlanOf(const ChunkFacts& facts) const {
  const RepairOptions options{.grace_ns = core_.options().repair_grace_ms * kNanosPerMilli,
                              .retry_ns = WaitNanos(kRetryBaseNanos),
                              .wish_retry_ns = WaitNanos(kWishRetryNanos)};
  auto servers = core_.servers().ForPlacement(facts.storage_class);
  for (PlacementServer& server : servers) {
    if (const TargetBackoff::Pause* pause = refusing_.Waiting(server.server, core_.now())) {
      server.refuses_until_ns = pause->until_ns;
      server.refusal = pause->why;
    } else if (Hung(server.server)) {
      server.refuses_until_ns = core_.now() + options.retry_ns;
      server.refusal = "its disk does not respond";
    }
  }
  return PlanRepair(facts, servers, options, facts.chunk.value(), core_.now());
}

int64_t RepairManager::WaitNanos(int64_t least_ns) const {
  return std::max(least_ns, static_cast<int64_t>(queue_.waiting()) * kWaitPerChunkNanos);
}

bool RepairManager::Reserved(InodeId inode) const {
  const auto found = reserved_until_.find(inode);
  return found != reserved_until_.end() && core_.now() < found->second;
}

void RepairManager::SetHealth(ChunkId chunk, const Health& health) {
  const auto count = [this](const Health& one, uint64_t by) {
    counters_.below_quorum += one.below_quorum * by;
    counters_.below_policy += one.below_policy * by;
    counters_.stuck += one.stuck * by;
    counters_.damaged += one.damaged * by;
    counters_.misplaced += one.misplaced * by;
    counters_.against_policy += one.against_policy * by;
  };
  if (const auto known = unhealthy_.find(chunk); known != unhealthy_.end()) {
    count(known->second, uint64_t{0} - 1);
    unhealthy_.erase(known);
  }
  const bool endangered = health.below_quorum || health.below_policy || health.damaged;
  // A large drain must not hide those that are in danger.
  if (!endangered && (!health.misplaced || unhealthy_.size() >= core_.options().repair_queue_capacity)) return;
  unhealthy_[chunk] = health;
  count(health, 1);
}

void RepairManager::Evaluate(ChunkId chunk, bool may_start) {
  auto record = ChunkRecordOf(core_.txn(), chunk);
  if (!record || record->state() == proto::CHUNK_DELETING) {
    Forget(chunk);
    return;
  }
  if (busy_.contains(chunk)) return;
  if (ResumeProcedure(chunk, *record)) return;
  const ChunkFacts facts = FactsOf(chunk, *record);
  const RepairPlan plan = PlanOf(facts);
  const bool open = record->state() == proto::CHUNK_OPEN;
  const ReconfigureOp* procedure = ReconfigureOp::Running(core_, chunk);
  const bool undecided = procedure != nullptr && procedure->Undecided() && procedure->request().give_up_ns == 0;
  SetHealth(chunk, {.below_quorum = plan.valid_copies < facts.write_quorum,
                    .below_policy = plan.valid_copies < facts.replicas,
                    .stuck = plan.valid_copies < facts.replicas && (plan.stuck || (plan.valid_copies == 0 && HealingFailed(chunk))),
                    .damaged = record->state() == proto::CHUNK_DAMAGED || undecided || (plan.valid_copies == 0 && OnlyBadCopies(facts, HealingFailed(chunk))),
                    .misplaced = plan.wish,
                    .against_policy = plan.wish && !PlacementViolation(facts, core_.servers()).empty()});
  if (plan.valid_copies == 0) RecoverFromPowerLoss(core_, facts, *record);
  if (facts.recovering && Preserve(chunk, *record)) return;
  if (plan.action == RepairAction::kNothing) {
    if (!open) evidence_.Forget(chunk);
    queue_.Remove(chunk);
    attempts_.erase(chunk);
    lower_since_.erase(chunk);
    return;
  }
  const uint32_t rank = RepairQueue::RankOf(plan, facts);
  if (open) {
    auto [since, first] = lower_since_.try_emplace(chunk, core_.now());
    const int64_t due = std::max(since->second + core_.options().lower_writer_after_ms * kNanosPerMilli,
                                 PauseOf(chunk));
    queue_.Remove(chunk);
    // Worth a recall of the writer's lease only if there is something to repair it with.
    if (plan.action == RepairAction::kWait || !WorthLowering(chunk, *record)) {
      queue_.Add(chunk, std::max(rank, RepairQueue::kWaits), std::max(due, core_.now() + WaitNanos(kRetryBaseNanos)));
      return;
    }
    queue_.Add(chunk, rank, std::max(due, core_.now() + (may_start ? kRetryBaseNanos : 0)));
    if (may_start && core_.now() >= due) LowerWriter(*record);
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
  if (may_start && core_.now() >= PauseOf(chunk) && Execute(chunk, *record, plan, lowered ? Waiter::kLoweredWriter : Waiter::kNobody)) return;
  // What it waited for may just have come; only the pause after a failed attempt is kept. One that was tried in vain (its servers are busy,
  // its file is) goes behind the others: they may have other servers.
  if (may_start || !attempts_.contains(chunk) || queue_.Waits(chunk)) queue_.Remove(chunk);
  const InodeId inode(record->inode());
  if (!queue_.Contains(chunk) && (InUse(chunk, inode) || (may_start && NeedsHungServer(plan)))) {
    queue_.Add(chunk, RepairQueue::kWaits + rank, std::max(core_.now() + WaitNanos(kElsewhereNanos), PauseOf(chunk)));
    return;
  }
  if (!queue_.Contains(chunk)) queue_.Add(chunk, rank, std::max(core_.now(), PauseOf(chunk)), lowered);
  const Places places = PlacesFor(plan, record->length());
  queue_.Park(chunk, limits_.Full(places.servers, places.weight), places.weight);
}

int64_t RepairManager::PauseOf(ChunkId chunk) const {
  const auto tried = attempts_.find(chunk);
  return tried == attempts_.end() || tried->second.overtaken ? 0 : tried->second.not_before_ns;
}

bool RepairManager::ResumeProcedure(ChunkId chunk, const proto::ChunkRecord& record) {
  if (ReconfigureOp::AtWork(core_, chunk) || DeleteProcedure::Concerns(core_, chunk))
    return false;
  if (record.writer_lease() != 0 || record.state() == proto::CHUNK_OPEN) {
    const auto lease = WriteLeaseOf(core_.txn(), InodeId(record.inode()));
    if (!lease || lease->vanished) RecoverOp::Ensure(core_, InodeId(record.inode()));
    return false;
  }
  if (record.state() != proto::CHUNK_DAMAGED && record.pending_epoch() == 0) return false;
  ReconfigureRequest request;
  request.chunk = chunk;
  request.purpose = replication::ReconfigurePurpose::kRepair;
  request.reason = record.state() == proto::CHUNK_DAMAGED ? "damaged: waits for members that hold its data"
                                                          : "a procedure that was interrupted is run again";
  ReconfigureOp::Start(core_, std::move(request), nullptr);
  return true;
}

bool RepairManager::WorthLowering(ChunkId chunk, const proto::ChunkRecord& record) {
  proto::ChunkRecord as_sealed = record;
  as_sealed.set_state(proto::CHUNK_SEALED);
  as_sealed.clear_carriers();
  for (uint32_t member : record.members()) as_sealed.add_carriers(member);
  const RepairPlan plan = PlanOf(chunk, as_sealed);
  if (plan.action == RepairAction::kNothing || plan.action == RepairAction::kWait || NeedsHungServer(plan)) return false;
  return plan.action == RepairAction::kConfigure || !TooSlow(plan.target);  // that one when its writer is behind it
}

void RepairManager::LowerWriter(const proto::ChunkRecord& record) {
  const InodeId inode(record.inode());
  const SessionId writer = core_.leases().Writer(inode);
  if (!writer || awaited_ >= core_.options().max_repairs) return;
  core_.SendRecalls(core_.leases().RecallOne(inode, writer, LeaseMode::kNone, false, core_.now()));
}

void RepairManager::OnSealed(ChunkId chunk) {
  if (!hold_.over() || !lower_since_.contains(chunk)) {
    Look(chunk);
    return;
  }
  Evaluate(chunk, true);
}

void RepairManager::Pump() {
  if (pumping_ || !hold_.over()) return;
  pumping_ = true;
  const auto has_room = [this](ServerId server, uint32_t weight) { return limits_.HasRoom(server, weight); };
  const size_t running = busy_.size();
  for (size_t tried = 0; tried < kTriesPerPump && limits_.HasRoom();) {
    const std::vector<ChunkId> due = queue_.Due(core_.now(), kDuePerPump, has_room);
    if (due.empty()) break;
    tried += std::max(due.size(), kStep);
    for (ChunkId chunk : due) {
      if (limits_.HasRoom()) Evaluate(chunk, true);
    }
  }
  // Batches finish faster than background slices find work, so look at as many chunks as were started.
  const size_t now_running = busy_.size();
  for (size_t looked = kStep; running + looked <= now_running && LookOn();) looked += kStep;
  if (now_running > running) PumpAt(core_.now() + kNanosPerMilli);
  pumping_ = false;
}

// Timers run at the end of a round, so the slots of a whole batch are given out together, and form a batch again.
void RepairManager::PumpAt(int64_t when_ns) {
  if (std::exchange(pump_armed_, true)) return;
  core_.timers().At(when_ns, [this] {
    pump_armed_ = false;
    Pump();
  });
}

RepairManager::Counters RepairManager::counters() const {
  Counters result = counters_;
  if (busy_seconds_ > 0) result.bytes_per_second = static_cast<uint64_t>(busy_bytes_ / busy_seconds_);
  result.running = limits_.running() + hung_limits_.running() + awaited_;
  result.queued = queue_.size();
  return result;
}

std::string RepairManager::NextAttempt(ChunkId chunk) {
  if (busy_.contains(chunk)) return "a repair is running";
  if (const ReconfigureOp* running = ReconfigureOp::Running(core_, chunk)) return running->WaitReason();
  const auto when = queue_.NotBefore(chunk);
  if (!when) return "";
  auto record = ChunkRecordOf(core_.txn(), chunk);
  const std::string reason = record ? PlanOf(chunk, *record).reason : "";
  return (*when <= core_.now() ? std::string("as soon as a place is free")
                               : "in " + FormatSeconds(*when - core_.now())) +
         (reason.empty() ? "" : ": " + reason);
}

}  // namespace cairn::master
