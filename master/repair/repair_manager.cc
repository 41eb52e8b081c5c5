#include "master/repair/repair_manager.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/chunks/chunk_evidence.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/chunks/recover_op.h"
#include "master/repair/chunk_policy.h"
#include "master/repair/power_loss.h"
#include "master/repair/replica_audit.h"
#include "master/repair/stripes.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/spread.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr size_t kInterruptedPage = 1000;
constexpr int64_t kInterruptedPauseNanos = 10 * kNanosPerMilli;
constexpr size_t kDuePerPump = 64;
constexpr size_t kTriesPerPump = 256;  // then clients have their turn
constexpr uint32_t kOverloadedRepairs = 4;   // so that lasting overload does not stop repair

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

// It lacks a copy for another reason than a server that is down.
bool IsWeakened(const ChunkFacts& facts, const RepairPlan& plan) {
  return plan.valid_copies + std::ranges::count(facts.members, ReplicaCondition::kDown, &MemberFacts::condition) < facts.replicas;
}

// True for every chunk that LossFinder would name.
bool MayBeLost(const ChunkFacts& facts, const RepairPlan& plan, const proto::ChunkRecord& record) {
  const bool needs_quorum = !IsCoded(record) && !facts.seal_is_last;
  return facts.recovering || plan.valid_copies < (needs_quorum ? ReadQuorumOf(record) : MembersToRead(record));
}

}  // namespace

RepairManager::RepairManager(const Deps& deps, const ChunkAssessor::Deps& assessor, const RepairSteps::Deps& steps,
                             const RepairWriters::Deps& writers)
    : deps_(deps),
      queue_(deps_.options.repair_queue_capacity,
             [this](ChunkId chunk, uint32_t rank, int64_t not_before_ns) { backlog_.Add(chunk, rank, not_before_ns, deps_.time.now()); }),
      peers_({deps_.options, deps_.time, deps_.servers, deps_.commander}),
      assessor_(assessor, attempts_, peers_, queue_),
      steps_(steps, {assessor_, attempts_, peers_, queue_, stats_, [this](ChunkId chunk) { Look(chunk); }, [this] { Pump(); },
                     [this] { PumpAt(deps_.time.now()); }}),
      writers_(writers, assessor_, peers_, steps_),
      scanner_(deps_.meta, deps_.servers, [this](ChunkId chunk) { Evaluate(chunk, false); }),
      search_({deps_.time, deps_.meta, deps_.servers, deps_.audit, stats_, [this](ChunkId chunk) {
                 Evaluate(chunk, false);
                 PumpAt(deps_.time.now());
               }}),
      looking_on_(deps_.time.clock(), deps_.timers, [this] { return LookOn(); }),
      searching_(deps_.time.clock(), deps_.timers, [this] { return hold_.over() && search_.Step(); }, Slices::Pace::kUrgent) {}

void RepairManager::Forget(ChunkId chunk) {
  queue_.Remove(chunk);
  backlog_.Remove(chunk);
  stats_.SetHealth(chunk, {});
  attempts_.Forget(chunk);
  writers_.EndLowering(chunk);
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
  attempts_.targets().Forget(server);
  backlog_.WakeStuck();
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

void RepairManager::Tick() {
  steps_.Tick();
  paces_.Tick();
  const bool held = !hold_.over();
  if (!hold_.Over(deps_.time.now(), CountServers(deps_.servers).away)) return;
  if (held) {  // who is missing since the master started never went down
    for (const auto& [id, server] : deps_.servers.all()) {
      if (!server.up) scanner_.Scan(id);
    }
  }
  if (scans_.TakeDue(deps_.time.now())) StartScan();
  if (scanner_.scanning_all()) scans_.OnScanning(deps_.time.now(), CountersOf(deps_.meta).chunks);
  search_.Tick();
  searching_.Run();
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
  for (size_t i = 0; i < RepairScanner::kStep; ++i) {
    const ChunkId admitted = backlog_.TakeAdmitted(queue_);
    if (admitted) Evaluate(admitted, false);
    const ChunkId due = backlog_.TakeDue(deps_.time.now());
    if (due) Evaluate(due, false);
    if (!admitted && !due) return false;
  }
  return true;
}

std::vector<ChunkId> RepairManager::PossibleLosses(ChunkId after, size_t limit) const {
  if (!scanner_.caught_up()) return ChunkCursor({}, after).NextPage(deps_.meta, limit);
  // The counts leave out what has changed, or is being changed, since it was evaluated.
  std::vector<ChunkId> page = DamagedChunks(deps_.meta, after, limit);
  std::ranges::copy(ReconfiguringChunks(deps_.meta, after, limit), std::back_inserter(page));
  const auto add = [&](const auto& next) {
    ChunkId chunk = after;
    for (size_t i = 0; i < limit && (chunk = next(chunk)); ++i) page.push_back(chunk);
  };
  add([this](ChunkId last) { return scanner_.unseen().Next(last); });
  add([this](ChunkId last) { return steps_.busy().Next(last); });
  add([this](ChunkId last) { return stats_.Next(&RepairStats::Health::may_be_lost, last); });
  std::ranges::sort(page);
  page.erase(std::unique(page.begin(), page.end()), page.end());
  page.resize(std::min(page.size(), limit));
  return page;
}

bool RepairManager::CountChanges() {
  while (hold_.over() && scanner_.looking() && !deps_.timers.RoundIsSpent()) scanner_.RunLooks();
  return !scanner_.looking();
}

void RepairManager::OnCopyOutside(ServerId server, const replication::ReplicaInfo& info, const proto::ChunkRecord& record) {
  if (info.corrupt || info.accepted == Stamp{} || info.accepted < FromProto(record.sealed())) return;
  if (IsFragment(info.chunk) != IsCoded(record)) return;
  deps_.evidence.AddSpare(info.chunk, server, info.accepted);
  Look(WholeChunkOf(info.chunk));
}

bool RepairManager::HealingFailed(ChunkId chunk) const {
  const RepairAttempts::Failure* tried = attempts_.Find(chunk);
  return tried != nullptr && tried->corrupt;
}

void RepairManager::Evaluate(ChunkId chunk, bool may_start) {
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || record->state() == proto::CHUNK_DELETING) {
    Forget(chunk);
    return;
  }
  backlog_.Remove(chunk);
  if (Busy(chunk)) return;
  if (ResumeProcedure(chunk, *record)) return;
  if (!may_start) TellClasses(chunk, *record);
  const ChunkFacts facts = FactsOf(chunk, *record);
  const RepairPlan plan = assessor_.PlanOf(facts);
  const bool open = record->state() == proto::CHUNK_OPEN;
  const ReconfigureOp* procedure = deps_.reconfigurations.Running(chunk);
  const bool undecided = procedure != nullptr && procedure->Undecided() && procedure->request().give_up_ns == 0;
  stats_.SetHealth(
      chunk, {.below_quorum = plan.valid_copies < facts.write_quorum,
              .below_policy = plan.valid_copies < facts.replicas,
              .stuck = plan.valid_copies < facts.replicas && (plan.stuck || (plan.valid_copies == 0 && HealingFailed(chunk))),
              .awaiting = plan.valid_copies < facts.replicas && std::ranges::any_of(facts.members, [&](const MemberFacts& member) {
                            return member.condition == ReplicaCondition::kDown && (plan.action == RepairAction::kWait || member.away_until_ns != 0);
                          }),
              .damaged = record->state() == proto::CHUNK_DAMAGED || undecided ||
                         SurvivalOf(facts).lacks_blocks(HealingFailed(chunk)),
              .misplaced = plan.wish,
              .weakened = IsWeakened(facts, plan),
              .may_be_lost = MayBeLost(facts, plan, *record),
              .violated = plan.wish && (!facts.warm_class || plan.stuck) ? ViolatedRule(facts, deps_.servers) : PolicyRule::kNone});
  if (plan.valid_copies == 0 && !IsCoded(*record)) {
    // The seal may survive on a server whose comparison has not come this far.
    if (deps_.audit.AllCopiesKnown(chunk) && deps_.power_loss.SealIsGone(facts, *record)) deps_.power_loss.Enqueue(chunk);
  }
  if (facts.recovering && steps_.Preserve(chunk, *record)) return;
  if (plan.action == RepairAction::kNothing) {
    if (!open) deps_.evidence.Forget(chunk);
    deps_.stripes.ForgetSpares(chunk, *record);
    queue_.Remove(chunk);
    attempts_.Forget(chunk);
    writers_.EndLowering(chunk);
    return;
  }
  if (plan.wish && plan.action != RepairAction::kWait && plan.action != RepairAction::kConfigure)
    return ScheduleMove(facts, *record, plan, may_start);
  Schedule(chunk, *record, plan, RepairQueue::RankOf(plan, facts), may_start);
}

void RepairManager::ScheduleMove(const ChunkFacts& facts, const proto::ChunkRecord& record, RepairPlan plan,
                                 bool may_start) {
  const ChunkId chunk = facts.chunk;
  plan.job = std::ranges::any_of(facts.members, &MemberFacts::leaving) ? "drain" : "policy";
  if (!facts.paced_by) return Schedule(chunk, record, plan, RepairQueue::RankOf(plan, facts), may_start);
  const bool writer_waits = !facts.open && Lowering(chunk);
  if (!writer_waits && !paces_.MayStart(facts.paced_by)) {
    queue_.Remove(chunk);
    queue_.Add(chunk, RepairQueue::kPaced, std::max(deps_.time.now(), attempts_.PauseOf(chunk)));
    return queue_.Park(chunk, facts.paced_by, 0);
  }
  if (!writer_waits)
    plan.bytes_per_second = RepairSteps::RateOfCopy(paces_.Rate(facts.paced_by), record.length());
  Schedule(chunk, record, plan, RepairQueue::kPaced, may_start);
  if (Busy(chunk)) paces_.Charge(facts.paced_by, facts.bytes);
}

void RepairManager::Schedule(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan, uint32_t rank, bool may_start) {
  if (record.state() == proto::CHUNK_OPEN) {
    const int64_t since = writers_.BeginLowering(chunk, deps_.time.now());
    const int64_t due = std::max(since + deps_.options.lower_writer_after_ms * kNanosPerMilli, attempts_.PauseOf(chunk));
    queue_.Remove(chunk);
    // Worth a recall of the writer's lease only if there is something to repair it with.
    if (plan.action == RepairAction::kWait || !writers_.WorthLowering(chunk, record)) {
      queue_.Add(chunk, std::max(rank, RepairQueue::kWaits), std::max(due, deps_.time.now() + assessor_.WaitNanos(RepairAttempts::kRetryNanos)));
      return;
    }
    queue_.Add(chunk, rank, std::max(due, deps_.time.now() + (may_start ? RepairAttempts::kRetryNanos : 0)));
    if (may_start && deps_.time.now() >= due) writers_.LowerWriter(record);
    return;
  }
  // A chunk that is sealed and opened all the time, as by two mounts in turn, would win every race against its repair.
  const RepairAttempts::Failure* tried = attempts_.Find(chunk);
  const bool lowered = writers_.EndLowering(chunk) || (tried != nullptr && tried->overtaken);
  if (plan.action == RepairAction::kWait) {
    queue_.Remove(chunk);
    queue_.Add(chunk, rank, plan.not_before_ns);
    return;
  }
  if (may_start && deps_.time.now() >= attempts_.PauseOf(chunk) && steps_.Execute(chunk, record, plan, lowered ? Waiter::kLoweredWriter : Waiter::kNobody)) return;
  // What it waited for may just have come; only the pause after a failed attempt is kept. One that was tried in vain (its servers are busy,
  // its file is) goes behind the others: they may have other servers.
  if (may_start || attempts_.Find(chunk) == nullptr || queue_.Waits(chunk)) queue_.Remove(chunk);
  const InodeId inode(record.inode());
  if (!queue_.Contains(chunk) && (steps_.InUse(chunk, inode) || (may_start && peers_.NeedsHungServer(plan)))) {
    int64_t wait_ns = assessor_.WaitNanos(RepairAttempts::kElsewhereNanos);
    // A last copy follows its file's lock closely, however many others wait.
    if (rank < RepairQueue::kSafe && steps_.InUse(chunk, inode)) wait_ns = std::min(wait_ns, RepairAttempts::kRetryNanos);
    queue_.Add(chunk, RepairQueue::kWaits + rank, std::max(deps_.time.now() + wait_ns, attempts_.PauseOf(chunk)));
    return;
  }
  if (rank < queue_.Rank(chunk)) queue_.Add(chunk, rank, std::max(deps_.time.now(), attempts_.PauseOf(chunk)), lowered);
  steps_.Park(chunk, plan, record.length());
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
  request.reason = record.state() == proto::CHUNK_DAMAGED ? "damaged: waits for servers that have its data"
                                                          : "a procedure that was interrupted is run again";
  deps_.reconfigurations.Start(std::move(request), nullptr);
  return true;
}

void RepairManager::OnSealed(ChunkId chunk) {
  if (!hold_.over() || !Lowering(chunk)) {
    Look(chunk);
    return;
  }
  Evaluate(chunk, true);
}

bool RepairManager::IsShed(ChunkId chunk) const {
  return deps_.time.overloaded() && queue_.Rank(chunk) >= (steps_.limits().running() < kOverloadedRepairs ? RepairQueue::kWishes : RepairQueue::kSafe);
}

void RepairManager::Pump() {
  if (pumping_ || !hold_.over()) return;
  pumping_ = true;
  const auto has_room = [this](ServerId server, uint32_t weight) {
    return weight == 0 ? paces_.MayStart(server) : steps_.limits().HasRoom(server, weight);
  };
  const size_t running = steps_.running();
  for (size_t tried = 0; tried < kTriesPerPump && steps_.limits().HasRoom();) {
    const std::vector<ChunkId> due = queue_.Due(deps_.time.now(), kDuePerPump, has_room);
    if (due.empty() || IsShed(due.front())) break;
    tried += std::max(due.size(), RepairScanner::kStep);
    for (ChunkId chunk : due) {
      if (steps_.limits().HasRoom() && !IsShed(chunk)) Evaluate(chunk, true);
    }
    if (deps_.timers.RoundIsSpent()) break;
  }
  // Batches finish faster than background slices find work, so look at as many chunks as were started.
  const size_t now_running = steps_.running();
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
  result.running = steps_.running();
  result.queued = queue_.size();
  return result;
}

std::string RepairManager::NextAttempt(ChunkId chunk) {
  if (Busy(chunk)) return "a repair is running";
  if (const ReconfigureOp* running = deps_.reconfigurations.Running(chunk)) return running->WaitReason();
  const auto when = backlog_.Contains(chunk) ? deps_.time.now() : queue_.NotBefore(chunk);
  if (!when) return "";
  auto record = ChunkRecordOf(deps_.meta, chunk);
  const std::string reason = record ? PlanOf(chunk, *record).reason : "";
  if (record && queue_.Rank(chunk) == RepairQueue::kPaced)
    return "when the drain's rate and window allow it: " + reason;
  return (*when <= deps_.time.now() ? std::string("as soon as a repair slot is free")
                                    : "in " + FormatSeconds(*when - deps_.time.now())) +
         (reason.empty() ? "" : ": " + reason);
}

Status RepairManager::AdmitWriter(ChunkId chunk, const RollCall& roll) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record) return Status::Ok();
  const Status enough_up = EnoughToWrite(chunk, *record, nullptr);
  if (enough_up.ok()) return EnoughToWrite(chunk, *record, &roll);
  RepairForWriter(chunk, *record);
  return enough_up;
}

void RepairManager::RepairForWriter(ChunkId chunk, const proto::ChunkRecord& record) {
  steps_.AbandonPacedCopy(chunk);
  if (hold_.over() && !Busy(chunk) && deps_.time.now() >= attempts_.PauseOf(chunk)) {
    const RepairPlan plan = PlanOf(chunk, record);
    if (plan.action != RepairAction::kWait && plan.action != RepairAction::kNothing) steps_.Execute(chunk, record, plan, Waiter::kBlockedWriter);
  }
}

// Which disk has a copy only its server knows, so it is told the class and moves the copy itself.
void RepairManager::TellClasses(ChunkId chunk, const proto::ChunkRecord& record) {
  std::optional<Result<proto::Policy>> policy;
  for (const uint32_t member : record.members()) {
    const ServerInfo* server = deps_.servers.Find(ServerId(member));
    if (server == nullptr || !server->mixed) continue;
    if (!policy) policy.emplace(PolicyOfChunk(deps_.meta, record));
    if (policy->ok())
      deps_.commander.TellClass(server, StoredIdAt(chunk, record, server->id), (*policy)->storage_class());
  }
}

void RepairManager::OnStranded(ServerId server, ChunkId stored) {
  const ChunkId chunk = WholeChunkOf(stored);
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!settled() || deps_.time.overloaded() || !record || !IsRecordedCopy(*record, server, stored)) return;
  const ChunkFacts facts = FactsOf(chunk, *record);
  const Survival form{MembersToRead(*record), static_cast<uint32_t>(record->members_size())};
  PlacementRequest request{
      .replicas = form.intact, .write_quorum = form.intact, .domain = facts.domain, .exclude = {server}};
  request.scatter_width = IsCoded(*record) ? 0 : facts.scatter_width;
  request.most_per_domain = IsCoded(*record) ? form.losses() : 0;
  for (const MemberFacts& member : facts.members) {
    if (member.server != server) request.keep.push_back(member.server);
  }
  std::vector<PlacementServer> others = deps_.servers.ForPlacement(facts.storage_class, facts.allowed);
  for (PlacementServer& other : others) other.full = !other.first_choice() || !assessor_.HasRoomForMove(other.server, facts);
  const auto placed = Place(request, others, facts.family != 0 ? facts.family : chunk.value());
  if (!placed.ok() || (Spread(deps_.servers).Exposed(*placed, form) & facts.attainable) != 0) return;
  Move(chunk, server, placed->back(), ToString(server) + " has no room on a disk of the storage class", {},
       [](bool) {});
}

}  // namespace cairn::master
