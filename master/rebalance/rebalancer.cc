#include "master/rebalance/rebalancer.h"

#include <algorithm>
#include <cstdio>

#include "common/escape.h"
#include "common/quantity.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/rebalance/readmissions.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/round_clock.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr int64_t kRebalancePeriodNanos = 200 * kNanosPerMilli;
constexpr int64_t kAutomaticPeriodNanos = 60 * kNanosPerSecond;
constexpr int64_t kFutilePeriodNanos = 3600 * kNanosPerSecond;
constexpr int64_t kSavePeriodNanos = 5 * kNanosPerSecond;
constexpr int64_t kStallNanos = 10 * kNanosPerSecond;
constexpr int kMostPastRuns = 10;
constexpr size_t kLooksPerStep = 128;
constexpr int kMostFamilyRetries = 10;
constexpr int64_t kSurveySliceNanos = 2 * kNanosPerMilli;
constexpr int64_t kSearchPauseNanos = 10 * kNanosPerMilli;  // after a step that found little to move

std::string Percent(double value) {
  char text[32];
  std::snprintf(text, sizeof(text), "%.1f %%", value);
  return text;
}

std::string RateLimitText(const proto::RebalanceRecord& record) {
  return record.bytes_per_second() == 0 ? "paced by the disks" : "at most " + ExactRate(record.bytes_per_second());
}

double AutomaticThreshold(const proto::RebalanceRecord& record) {
  return record.automatic_threshold_percent() > 0 ? record.automatic_threshold_percent()
                                                  : kAutomaticThresholdPercent;
}

}  // namespace

proto::RebalanceRecord& Rebalancer::Record() {
  if (!record_) {
    record_ = Load<proto::RebalanceRecord>(deps_.meta, Family::kMeta, keys::kRebalance).value_or(proto::RebalanceRecord());
    if (record_->state().empty()) record_->set_state("idle");
  }
  return *record_;
}

void Rebalancer::Save() {
  proto::LogCommand command;
  *command.mutable_set_rebalance()->mutable_record() = Record();
  deps_.pipeline.Apply(command);
  dirty_ = false;
  next_save_ns_ = deps_.time.now() + kSavePeriodNanos;
}

void Rebalancer::Start(bool by_hand, const proto::RebalanceScope& scope, double threshold,
                       uint64_t planned_bytes, const std::string& by) {
  proto::RebalanceRecord& record = Record();
  if (record.state() == "running") NotePastRun("replaced by a new plan");
  record.set_state("running");
  record.set_by_hand(by_hand);
  *record.mutable_scope() = scope;
  record.set_threshold_percent(threshold);
  record.set_number(record.number() + 1);
  record.set_operator_(by);
  *record.mutable_started() = deps_.time.TimeNow();
  record.set_moved_chunks(0);
  record.set_moved_bytes(0);
  record.set_planned_bytes(planned_bytes);
  record.clear_servers();
  meter_ = {};
  rate_ = {};
  absences_ = {};
  disks_ = {};
  loop_.reset();
  absences_.Update(Scope().Servers(deps_.servers), deps_.servers, deps_.time.now(), record.mutable_servers());
  Save();
  const std::string limit = Scope().Text(deps_.meta);
  deps_.events.Add(Severity::kInfo, "rebalance.started",
                   std::string(by_hand ? "rebalancing by hand" : "automatic rebalancing") +
                       (limit.empty() ? "" : " (" + limit + ")") + ", until all servers are within " + Percent(threshold) +
                       " of the mean, " + RateLimitText(record),
                   {.by = by});
}

void Rebalancer::NotePastRun(const std::string& result) {
  proto::RebalanceRecord& record = Record();
  if (record.past_size() >= kMostPastRuns) record.mutable_past()->erase(record.past().begin());
  proto::PastRebalancing& run = *record.add_past();
  run.set_number(record.number());
  run.set_started_unix_seconds(record.started().seconds());
  run.set_ended_unix_seconds(deps_.time.TimeNow().seconds());
  run.set_by_hand(record.by_hand());
  run.set_moved_chunks(record.moved_chunks());
  run.set_moved_bytes(record.moved_bytes());
  run.set_spread_percent(BalanceModel(Scope().Servers(deps_.servers), 0).SpreadPercent());
  run.set_result(EscapeInvalidUtf8(result));
}

void Rebalancer::Finish(const std::string& how, const std::string& by) {
  proto::RebalanceRecord& record = Record();
  if (record.has_started()) NotePastRun(how);
  record.set_state("idle");
  Save();
  deps_.events.Add(Severity::kInfo, "rebalance.finished",
                   how + ": " + std::to_string(record.moved_chunks()) + " chunks moved (" +
                       std::to_string(record.moved_bytes() >> 20) + " MiB)",
                   {.by = by});
  loop_.reset();
  next_automatic_ns_ = deps_.time.now() + kAutomaticPeriodNanos;
}

Status Rebalancer::Change(const proto::RebalanceRequest& request, uint64_t planned_bytes) {
  proto::RebalanceRecord& record = Record();
  CAIRN_RETURN_IF_ERROR(CheckWindow(request.window()));
  switch (request.action()) {
    case proto::REBALANCE_APPLY: {
      if (record.state() == "paused")
        return {StatusCode::kFailedPrecondition, "rebalancing is paused; resume or cancel it first"};
      const double threshold =
          request.has_threshold_percent() ? request.threshold_percent() : kPlanThresholdPercent;
      // What was planned beside the core may have changed since.
      CAIRN_RETURN_IF_ERROR(BalanceScope(request.scope()).Check(deps_.meta, deps_.servers));
      if (request.has_bytes_per_second()) record.set_bytes_per_second(request.bytes_per_second());
      if (request.has_window()) record.set_window(request.window());
      Start(true, request.scope(), threshold, planned_bytes, request.operator_());
      return Status::Ok();
    }
    case proto::REBALANCE_PAUSE:
      if (record.state() == "paused") return Status::Ok();
      if (record.state() == "idle") record.clear_started();  // there is nothing to resume
      record.set_state("paused");
      break;
    case proto::REBALANCE_RESUME:
      if (record.state() != "paused") return {StatusCode::kFailedPrecondition, "rebalancing is not paused"};
      record.set_state(record.has_started() ? "running" : "idle");
      loop_.reset();
      break;
    case proto::REBALANCE_CANCEL:
      if (record.state() == "idle") return {StatusCode::kFailedPrecondition, "no rebalancing runs"};
      Finish("cancelled by " + request.operator_(), request.operator_());
      return Status::Ok();
    case proto::REBALANCE_SET:
      if (request.has_bytes_per_second()) record.set_bytes_per_second(request.bytes_per_second());
      if (request.has_automatic()) record.set_automatic_off(!request.automatic());
      if (request.has_window()) record.set_window(request.window());
      if (request.has_threshold_percent())
        record.set_automatic_threshold_percent(request.threshold_percent());
      break;
    default:
      return Status::Ok();
  }
  meter_ = {};  // the speed so far says nothing about the new settings
  rate_ = {};
  Save();
  deps_.events.Add(Severity::kInfo, "rebalance.changed",
                   "rebalancing is " + record.state() + ", " + RateLimitText(record) +
                       ", automatic " + (record.automatic_off() ? "off" : "on") +
                       (record.window().empty() ? "" : ", within " + record.window()),
                   {.by = request.operator_()});
  return Status::Ok();
}

void Rebalancer::FillStatus(proto::RebalanceStatus* status) {
  const proto::RebalanceRecord& record = Record();
  status->set_state(record.state());
  status->set_by_hand(record.by_hand());
  status->set_automatic(!record.automatic_off());
  status->set_threshold_percent(record.threshold_percent());
  status->set_automatic_threshold_percent(AutomaticThreshold(record));
  status->set_bytes_per_second(record.bytes_per_second());
  if (record.state() == "running") {
    status->set_effective_bytes_per_second(rate_.per_second());
    proto::JobProgress* progress = status->mutable_progress();
    progress->set_kind("rebalance");
    progress->set_unit("bytes");
    progress->set_done(record.moved_bytes());
    progress->set_total(std::max(record.planned_bytes(), record.moved_bytes()));
    // The first move does not wait for the rate.
    const uint64_t least = record.bytes_per_second() == 0 ? 0 : (progress->total() - progress->done()) / record.bytes_per_second();
    progress->set_seconds_left(meter_.seconds_left() == 0 ? 0 : std::max(least, meter_.seconds_left()));
  } else {
    status->set_effective_bytes_per_second(0);
    status->clear_progress();
  }
  status->set_yielding(record.state() == "running" ? yielding_ : "");
  status->set_window(record.window());
  status->set_in_window(InWindow(record.window(), MinuteOfDay(deps_.time.wall())));
  status->set_moves_running(running_);
  status->set_moved_chunks(record.moved_chunks());
  status->set_moved_bytes(record.moved_bytes());
  status->set_planned_bytes(std::max(record.planned_bytes(), record.moved_bytes()));
  *status->mutable_past() = record.past();
  status->set_scope(Scope().Text(deps_.meta));
  status->set_spread_percent(BalanceModel(Scope().Servers(deps_.servers), 0).SpreadPercent());
  status->set_started_unix_ms(static_cast<uint64_t>(record.started().seconds()) * 1000);
  status->set_number(record.number());
}

std::string Rebalancer::Hindered() {
  if (!deps_.repair.settled()) return "the servers have not all reported since the master started";
  if (deps_.time.overloaded()) return "the master is overloaded: its clients come first";
  const RepairManager::Counters repair = deps_.repair.counters();
  // Where only room is missing, moves make it; where a server or a copy is missing for good, to wait for the repair would be for ever, too.
  if (const uint64_t due = repair.below_policy - repair.stuck - repair.awaiting; due != 0)
    return std::to_string(due) + " chunks have too few copies: their repair comes first";
  if (deps_.readmissions.busy())
    return "servers are taking back replicas that they still hold, which needs no copying";
  if (!InWindow(Record().window(), MinuteOfDay(deps_.time.wall())))
    return "outside of the window " + Record().window();
  return {};
}

void Rebalancer::Tick() {
  if (deps_.time.now() < next_ns_) return;
  next_ns_ = deps_.time.now() + kRebalancePeriodNanos;
  if (deps_.repair.settled() && !std::exchange(resumed_, true)) ResumeFamilies();
  disks_ = {};
  ledger_.Expire(deps_.servers);
  if (!followers_.empty()) StartMovesAt(deps_.time.now());
  proto::RebalanceRecord& record = Record();
  if (dirty_ && deps_.time.now() >= next_save_ns_) Save();
  if (record.state() == "paused") return;
  if (record.state() == "idle") {
    ConsiderAutomatic();
    return;
  }
  Run();
}

void Rebalancer::ResumeFamilies() {
  for (const FamilyMove& move : FamilyMoves(deps_.meta)) {
    family_moves_[move.family] = move.chunks.size();
    for (const ChunkId chunk : move.chunks) followers_.push_back({chunk, move.from, move.to, 0, move.family});
  }
}

size_t Rebalancer::BalancingDisks() {
  return std::ranges::count_if(disks_.by_server, [this](const auto& each) {
    return deps_.servers.Find(each.first)->disk_moves.balanced_number() != Record().number();
  });
}

void Rebalancer::OnHeartbeat(const ServerInfo& server, proto::HeartbeatReply* reply) {
  if (const proto::DiskMoves& moves = server.disk_moves; moves.balanced_chunks() != 0) {
    Record().set_moved_chunks(Record().moved_chunks() + moves.balanced_chunks());
    Record().set_moved_bytes(Record().moved_bytes() + moves.balanced_bytes());
    if (Record().bytes_per_second() != 0) governor_.Charge(moves.balanced_bytes());
    dirty_ = true;
  }
  if (!disks_.by_server.contains(server.id) || Record().state() != "running") return;
  proto::DiskBalanceOrder& order = *reply->mutable_balance();
  order.set_number(Record().number());
  order.set_threshold_percent(Record().threshold_percent());
  order.set_storage_class(Record().scope().storage_class());
  if (pace_.bytes_per_second != 0) order.set_bytes_per_second(pace_.bytes_per_second / std::max<size_t>(1, BalancingDisks()) + 1);
}

std::string Rebalancer::LimitedBy() const {
  std::string limit = loop_->limited_by();
  for (const auto& [server, bytes] : disks_.by_server) {
    if (limit.empty() && bytes != 0) limit = "the chunks on the fuller disks of " + ToString(server) + " are in use, or larger than the difference that is left";
  }
  return limit;
}

void Rebalancer::ConsiderAutomatic() {
  if (Record().automatic_off() || deps_.time.now() < next_automatic_ns_) return;
  next_automatic_ns_ = deps_.time.now() + kAutomaticPeriodNanos;
  if (!Hindered().empty()) return;
  const double threshold = AutomaticThreshold(Record());
  const std::vector<BalanceServer> servers = BalanceScope().Servers(deps_.servers);
  const auto even = [&](const BalanceScope& part) { return BalanceModel(part.Servers(deps_.servers), threshold).Balanced(); };
  if (std::ranges::all_of(BalanceScope().Parts(deps_.meta, deps_.servers), even) && DiskWorkOf(BalanceScope(), deps_.servers, threshold).bytes == 0) return;
  // Servers of unequal size whose chunks may go nowhere else stay uneven: once an hour is enough to find that out again.
  if (deps_.time.now() < futile_until_ns_ && futile_ && futile_->SameServers(servers)) return;
  // To half of what starts it, so that it does not start again with the next file.
  const uint64_t within_servers = DiskWorkOf(BalanceScope(), deps_.servers, threshold / 2).bytes;
  Start(false, {}, threshold / 2, BalanceModel(servers, threshold / 2).BytesToBalance() + within_servers, "");
}

void Rebalancer::YieldToClients() {
  const ForegroundLoad load = LoadOfClients(deps_.servers);
  const uint64_t limit = Record().bytes_per_second();
  const uint64_t rate = governor_.Update(limit, load, deps_.time.now());
  pace_ = {.bytes_per_second = limit == 0 ? 0 : std::max<uint64_t>(rate, 1), .small_share = limit == 0 ? MoveGovernor::Share(load) : 1};
  yielding_.clear();
  if (MoveGovernor::Share(load) < 1) {
    yielding_ = "it yields to clients (" +
                (load.slowest.empty() ? std::string() : "at " + load.slowest + "; ") +
                "the busiest server's load is " + std::to_string(load.busy / 10) + " %)";
  }
}

void Rebalancer::Measure(bool waits) {
  proto::RebalanceRecord& record = Record();
  if (const std::optional<uint64_t> between_servers = loop_ ? loop_->BytesLeft() : std::nullopt) {
    const uint64_t within_servers = DiskWorkOf(Scope(), deps_.servers, record.threshold_percent()).bytes;
    const uint64_t total = record.moved_bytes() + moving_bytes_ + *between_servers + within_servers;
    // The share of a server that is away is still to come.
    record.set_planned_bytes(absences_.awaited().empty() ? total : std::max(total, record.planned_bytes()));
  }
  if (waits) {
    meter_ = {};
    rate_ = {};
    return;
  }
  meter_.Update(deps_.time.now(),
                record.planned_bytes() - std::min(record.planned_bytes(), record.moved_bytes()), record.moved_bytes());
  rate_.Update(deps_.time.now(), record.moved_bytes());
}

std::string Rebalancer::Stalled() {
  if (rate_.still_ns() < kStallNanos || (Record().bytes_per_second() != 0 && !governor_.MayStart()))
    return {};
  const std::string still =
      "nothing has moved for " + std::to_string(rate_.still_ns() / kNanosPerSecond) + " s: ";
  if (running_ != 0) return still + std::to_string(running_) + " copies are still under way";
  if (loop_->model() == nullptr) return still + "it waits for servers to even out their own disks";
  if (without_slot_) return still + "repair or drains take all slots for copies";
  return still + (loop_->model()->Source() ? "it is looking for chunks that may move"
                                           : "it waits for the servers' reports");
}

void Rebalancer::Run() {
  YieldToClients();
  const int known = Record().servers_size();
  absences_.Update(Scope().Servers(deps_.servers), deps_.servers, deps_.time.now(),
                   Record().mutable_servers());
  dirty_ |= Record().servers_size() != known;
  const std::string hindrance = Hindered();
  // A verdict from the time of a wait is out of date after it.
  const std::string waits_for = (hindrance.empty() ? "" : "hindered; ") + absences_.awaited();
  if (std::exchange(waited_for_, waits_for) != waits_for && loop_ && loop_->model() == nullptr) loop_.reset();
  if (!loop_ && deps_.repair.settled())
    loop_.emplace(deps_.meta, deps_.servers, ledger_, Scope(), Record().threshold_percent());
  if (loop_)
    loop_->Update(deps_.time.now(),
                  hindrance.empty() && running_ == 0 && family_moves_.empty() && ledger_.all_reported());
  if (hindrance.empty()) disks_ = DiskWorkOf(Scope(), deps_.servers, Record().threshold_percent());
  StartMoves();
  const bool at_goal = hindrance.empty() && loop_->model() == nullptr && BalancingDisks() == 0;
  Measure(at_goal || !hindrance.empty());
  if (at_goal && absences_.awaited().empty()) return FinishAtGoal();
  if (!hindrance.empty()) {
    yielding_ = hindrance;
  } else if (std::string stalled = Stalled(); !stalled.empty()) {
    yielding_ = std::move(stalled);
  }
  if (!absences_.awaited().empty())
    yielding_ += (yielding_.empty() ? "it waits for " : "; it also waits for ") + absences_.awaited();
}

void Rebalancer::FinishAtGoal() {
  std::string limit = LimitedBy();
  futile_.reset();
  if (!limit.empty() && !Record().by_hand() && Record().moved_chunks() == 0) {
    futile_.emplace(Scope().Servers(deps_.servers), 0);
    futile_until_ns_ = deps_.time.now() + kFutilePeriodNanos;
  }
  if (!absences_.all().empty())
    limit = "it ended without " + absences_.all() + (limit.empty() ? "" : "; and " + limit);
  Finish(limit.empty() ? "balanced" : "as even as it gets, because " + limit);
}

RepairManager::MoveStart Rebalancer::StartMove(const Move& move) {
  const auto done = [this, move](bool ok) {
    --running_;
    ok ? EndMove(move, true) : OnMoveFailed(move);
  };
  const std::string reason = "rebalancing: " + ToString(move.from) + " is fuller than " + ToString(move.to);
  const auto started = deps_.repair.Move(move.chunk, move.from, move.to, reason, pace_, done);
  if (started == RepairManager::MoveStart::kStarted) ++running_;
  without_slot_ = started == RepairManager::MoveStart::kNoPlace;
  return started;
}

void Rebalancer::OnMoveFailed(Move move) {
  if (move.family == 0 || ++move.failures > kMostFamilyRetries) return EndMove(move, false);
  deps_.timers.At(deps_.time.now() + move.failures * kRebalancePeriodNanos, [this, move] { followers_.push_back(move); });
}

void Rebalancer::EndMove(const Move& move, bool moved) {
  if (move.family != 0 && --family_moves_.at(move.family) == 0) {
    family_moves_.erase(move.family);
    deps_.pipeline.Write([&](MetaTxn* txn) { DropFamilyMove(txn, move.family); });
  }
  ledger_.End(move.from, move.to, move.bytes, deps_.time.now());
  moving_bytes_ -= move.bytes;
  if (moved) {
    // At the end of the round, so that the slots of a whole batch form a batch again. Failures wait for the next tick.
    StartMovesAt(deps_.time.now());
    if (loop_) loop_->OnMoved();
    Record().set_moved_chunks(Record().moved_chunks() + 1);
    Record().set_moved_bytes(Record().moved_bytes() + move.bytes);
    dirty_ = true;
  } else if (loop_ && loop_->model() != nullptr && move.bytes != 0) {
    loop_->model()->Undo(move.from, move.to, move.bytes);
  }
}

void Rebalancer::StartMovesAt(int64_t when_ns) {
  if (std::exchange(armed_, true)) return;
  deps_.timers.At(when_ns, [this] {
    armed_ = false;
    StartMoves();
  });
}

void Rebalancer::StartMoves() {
  const bool may_survey =
      Record().state() == "running" && loop_ && loop_->model() != nullptr && !deps_.time.overloaded();
  const bool may_move = may_survey && Hindered().empty();
  for (const int64_t until_ns = deps_.time.clock().NowNanos() + kSurveySliceNanos;
       may_survey && followers_.empty() && loop_->Survey();) {
    if (deps_.timers.RoundIsSpent() || deps_.time.clock().NowNanos() >= until_ns) return StartMovesAt(until_ns + kSurveySliceNanos);
  }
  const size_t before = running_;
  for (size_t looks = 0; looks < kLooksPerStep; ++looks) {
    if (!(followers_.empty() ? may_move && !loop_->Survey() && TryNextChunk() : TryNextFollower())) return;
    if (deps_.timers.RoundIsSpent()) break;
  }
  StartMovesAt(deps_.time.now() + (running_ > before + kLooksPerStep / 8 ? kNanosPerMilli : kSearchPauseNanos));
}

// Also after a pause or a cancellation: half a family in each place takes twice the room.
bool Rebalancer::TryNextFollower() {
  const Move move = followers_.front();
  const auto record = ChunkRecordOf(deps_.meta, move.chunk);
  const bool due = record && record->state() == proto::CHUNK_SEALED && IsMember(*record, move.from) && !IsMember(*record, move.to);
  if (due) {
    const auto started = deps_.servers.IsUp(move.to) ? StartMove(move) : RepairManager::MoveStart::kNotNow;
    if (started == RepairManager::MoveStart::kNoPlace) return false;
    if (started == RepairManager::MoveStart::kNotNow) OnMoveFailed(move);
  } else {
    EndMove(move, false);
  }
  followers_.pop_front();
  return true;
}

bool Rebalancer::TryNextChunk() {
  BalanceModel& model = *loop_->model();
  MoveFinder& finder = loop_->finder();
  const bool limited = Record().bytes_per_second() != 0;
  const auto source = model.Source();
  if (!source || (limited && !governor_.MayStart())) return false;
  const ChunkId chunk = finder.Peek(*source);
  if (!chunk) {
    model.Exhausted(*source);
    return true;
  }
  const auto found = finder.Examine(chunk, loop_->part());
  if (found && found->obstacle != MoveObstacle::kNone) {
    model.Stays(*source, found->obstacle);
  } else if (found && family_moves_.contains(found->record.lineage().family())) {
    model.Stays(*source, MoveObstacle::kBusy);
  } else if (const auto target = found ? model.Target(*source, found->chunk) : std::nullopt) {
    const MoveGroup& group = found->group;
    const ServerInfo& taker = *deps_.servers.Find(*target);
    if (!taker.up || taker.mode != proto::SERVER_IN_SERVICE) return false;  // the next tick makes a new model
    const uint64_t family = group.chunks.size() > 1 ? found->record.lineage().family() : 0;
    const auto started = StartMove({group.chunks.front(), *source, *target, group.bytes, family});
    if (started == RepairManager::MoveStart::kNoPlace) return false;  // the same chunk again when a place is free
    if (started == RepairManager::MoveStart::kNotNow) {
      model.Stays(*source, MoveObstacle::kBusy);
    } else {
      if (family != 0) {
        family_moves_[family] = group.chunks.size();
        deps_.pipeline.Write([&](MetaTxn* txn) { SaveFamilyMove(txn, {family, *source, *target, group.chunks}); });
      }
      for (size_t i = 1; i < group.chunks.size(); ++i) followers_.push_back({group.chunks[i], *source, *target, 0, family});
      model.Move(*source, *target, group.bytes);
      ledger_.Begin(*source, *target, group.bytes);
      moving_bytes_ += group.bytes;
      if (limited) governor_.Charge(group.bytes);
    }
  }
  finder.Pop(*source);
  return true;
}

}  // namespace cairn::master
