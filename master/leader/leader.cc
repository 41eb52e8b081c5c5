#include "master/leader/leader.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <utility>

#include "common/log.h"
#include "master/control/directory_announcement.h"
#include "master/leader/components.h"
#include "master/runtime/conversions.h"
#include "master/state/chunk_queries.h"
#include "master/state/stored_settings.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxEventsPerRound = 4096;
constexpr int64_t kServeNanos = 10 * kNanosPerMilli;  // then answers leave, and the leadership is renewed
// After a request. Its client's next one would otherwise always meet a running slice.
constexpr int64_t kQuietAfterNanos = 20 * kNanosPerMilli;
constexpr int64_t kPeriodNanos = 200 * kNanosPerMilli;
constexpr int64_t kOverloadNanos = 250 * kNanosPerMilli;  // that a message waits in the inbox
constexpr int64_t kCommitRiseNanos = 50'000;
constexpr int64_t kClockJumpSeconds = 2;  // a leap second is none

}  // namespace

Leader::Leader(const CoreOptions& options, MetadataLog* log, const Clock* clock)
    : parts_(std::make_unique<Components>(options, *log, *clock)) {}

Leader::~Leader() = default;

EventQueue& Leader::inbox() { return parts_->inbox; }

Status Leader::Start() {
  parts_->time.BeginRound();
  const int64_t now_ns = parts_->time.now();
  const auto wall_ns = static_cast<uint64_t>(parts_->time.wall());
  parts_->silence.Start(now_ns);
  parts_->seeds.Reset(wall_ns);
  const bool new_cluster = !IsInitialized(parts_->meta);
  parts_->pipeline.Start(parts_->options.slice_chunks);
  parts_->copies.Start();
  if (new_cluster) parts_->pipeline.Put(Family::kMeta, kTailsByDefaultKey, "");
  parts_->Tune();
  CAIRN_RETURN_IF_ERROR(parts_->access.Start(new_cluster));
  CAIRN_RETURN_IF_ERROR(parts_->machines.Start());
  CAIRN_ASSIGN_OR_RETURN(parts_->identity.incarnation,
                         parts_->tail.Start(wall_ns, parts_->pipeline.log_index()));
  for (const ServerEntry& server : AllServers(parts_->meta))
    parts_->servers.AddKnown(server.server, server.record, now_ns);
  parts_->gate.Start(now_ns,
                     parts_->log.replicated() ? HistoryGate::Log::kReplicated : HistoryGate::Log::kLocal);

  proto::IdLimits used = ReservedIds(parts_->meta);
  // This store may be an old copy, with all chunkservers that could tell down. Chunk ids taken from the clock
  // cannot collide with the original's.
  if (!parts_->gate.open()) used.set_chunks_below(std::max(used.chunks_below(), wall_ns >> kObjectShift));
  parts_->ids = IdAllocator(used, {});
  parts_->forgotten.Start(parts_->tail.MayHaveBeenLost());
  parts_->space.Measure();
  CAIRN_RETURN_IF_ERROR(parts_->id_reserver.ReserveNow());

  parts_->volume_limits.Reload();
  parts_->lifecycle.Start();
  parts_->session_volumes.Start();
  parts_->effects.LoadState();
  parts_->power_cuts.Start();
  parts_->session_access.Start();
  parts_->server_access.Start();
  parts_->capability_keys.Start();
  parts_->metrics.Recalled(0);
  parts_->metrics.OverBudget(0);
  parts_->events.Add(Severity::kInfo, "master.started",
                     "the master started (version " + parts_->options.version + ", " +
                         std::to_string(parts_->servers.all().size()) + " servers and " +
                         std::to_string(parts_->sessions.all().size()) + " sessions on record)");
  parts_->trash_keeper.Start();
  parts_->snapshots.Start();
  parts_->health.Start(!parts_->tail.MayHaveBeenLost());
  return parts_->pipeline.Commit();
}

void Leader::SetDirectory(const proto::MasterDirectory& directory) {
  if (directory.SerializeAsString() == parts_->identity.directory.SerializeAsString()) return;
  parts_->identity.directory = directory;
  AnnounceDirectory(directory, parts_->sessions, parts_->to_sessions, parts_->servers, parts_->to_servers);
}

int64_t Leader::NextWakeup() const {
  if (!events_.empty() || !parts_->inbox.empty() || !parts_->fair_queue.empty() || parts_->pipeline.MayLand())
    return parts_->time.now();
  if (parts_->scheduler.runnable() || parts_->scheduler.deferred() > 0 || next_tick_ != 0)
    return parts_->time.now();
  // If the round's own commit made the log durable, nobody else wakes those who waited for that.
  if (parts_->server_messages.has_reports() || parts_->pipeline.HasDurableCalls()) return parts_->time.now();
  return std::min({next_periodic_ns_, parts_->timers.NextTime(), parts_->commander.NextDeadline()});
}

Status Leader::RunOnce(int64_t max_wait_ns) {
  const int64_t wait = std::clamp<int64_t>(NextWakeup() - parts_->time.clock().NowNanos(), 0, max_wait_ns);
  if (events_.empty()) events_ = parts_->inbox.Drain(kMaxEventsPerRound, std::chrono::nanoseconds(wait));
  parts_->pipeline.BeginRound();
  BeginRound();
  if (parts_->pipeline.status().ok()) RunRound();
  if (parts_->budget.exceeded()) {
    parts_->metrics.OverBudget(1);
    CAIRN_LOG(Warning, "one round touched {} metadata keys and held up all requests for {} ms",
              parts_->budget.used(), (parts_->time.clock().NowNanos() - parts_->time.now()) / kNanosPerMilli);
  }
  if (parts_->fair_queue.empty()) return parts_->pipeline.EndRound();
  const int64_t before_ns = parts_->time.clock().NowNanos();
  Status status = parts_->pipeline.EndRound();
  // Rises slowly: one stall must not lengthen the next round.
  commit_ns_ = std::min(parts_->time.clock().NowNanos() - before_ns, 2 * commit_ns_ + kCommitRiseNanos);
  return status;
}

// The next leader would wait a whole term for a recorded session whose client never learned its id.
Status Leader::Finish() {
  if (!parts_->options.rules.Hold(ServiceRule::kOpenedIsGreeted)) return Status::Ok();
  if (!parts_->pipeline.status().ok() || !parts_->pipeline.CommitAndSync()) return parts_->pipeline.status();
  parts_->pipeline.RunDurable();
  return parts_->pipeline.status().ok() ? parts_->pipeline.Commit() : parts_->pipeline.status();
}

void Leader::BeginRound() {
  parts_->budget.BeginRound();
  const RoundClock before = parts_->time;
  parts_->time.BeginRound();
  const int64_t pause_ns = parts_->time.now() - before.now();
  NoteClockStep(parts_->time.wall() - before.wall() - pause_ns);
  if (pause_ns > parts_->options.server_silence_ms * kNanosPerMilli && parts_->gate.open())
    parts_->events.Add(
        Severity::kWarning, "master.stalled",
        "the master stood still for " + FormatSeconds(pause_ns) + ": check its disk and its machine");
  parts_->silence.OnRound(parts_->time.now(), pause_ns);
}

void Leader::RunRound() {
  const int64_t now_ns = parts_->time.now();
  const bool log_keeps_up = parts_->pipeline.committed_index() >= parts_->pipeline.log_index();
  if (!parts_->gate.open()) parts_->sessions.StartGrace(now_ns);  // clients cannot come back yet
  if (parts_->lifecycle.GraceJustEnded()) {  // whoever waited for that goes before what comes now
    parts_->id_reserver.EnsureIds();
    parts_->lifecycle.EndExpiredSessions();
    parts_->lifecycle.LookAtGrace();
    RunOperations();
  } else if (parts_->scheduler.runnable()) {
    parts_->id_reserver.EnsureIds();
    RunOperations();
  }
  ServeEvents();
  const int64_t served_ns = parts_->time.clock().NowNanos();
  if (!parts_->pipeline.status().ok()) return;
  if (!parts_->gate.open()) RunGate();
  parts_->sessions.HeardUntil(parts_->silence.heard_ns());
  parts_->time.set_overloaded(now_ns - parts_->silence.taken_ns() > kOverloadNanos);
  parts_->timers.set_idle(log_keeps_up && now_ns >= quiet_from_ns_ && events_.empty() &&
                          parts_->fair_queue.empty());
  parts_->server_messages.RunReports();
  parts_->pipeline.RunDurable();
  parts_->commander.Expire(parts_->silence.taken_ns());
  parts_->timers.Run(now_ns);
  const bool due = now_ns >= next_periodic_ns_;
  if (due) next_periodic_ns_ = now_ns + kPeriodNanos;
  if (due && parts_->gate.open()) RunPeriodic();
  if (due || next_tick_ != 0) RunTicks();
  RunOperations();
  RunDeferred();
  parts_->announcer.Run();
  parts_->feeds.OnRound();
  if (parts_->pipeline.status().ok()) parts_->health.OnRound();
  background_ns_ = parts_->time.clock().NowNanos() - served_ns;
}

void Leader::ServeEvents() {
  const int64_t now_ns = parts_->time.now();
  const uint64_t arrived = parts_->inbox.pushed();
  const size_t waiting = events_.size();
  const auto serve = [this, now_ns](Event& event) {
    if (parts_->pipeline.status().ok()) parts_->id_reserver.EnsureIds();
    if (!parts_->pipeline.status().ok()) return;
    if (parts_->server_access.Admit(event) && parts_->gate.Admit(event, now_ns)) Handle(event);
    RunOperations();
  };
  const bool shared = parts_->volume_limits.has_volumes() || !parts_->fair_queue.empty();
  // No message overtakes an operation that is runnable.
  const auto spent = [this] { return parts_->budget.spent() || parts_->scheduler.runnable(); };
  // Other work is bounded by keys, not by time. On a starved machine it would crowd the messages out.
  const int64_t began_ns = parts_->time.clock().NowNanos();
  const int64_t owed_ns = std::max<int64_t>(0, background_ns_ + began_ns - now_ns - kServeNanos);
  while (!events_.empty() && !spent()) {
    if (!shared || !parts_->fair_queue.Take(events_.front())) serve(events_.front());
    events_.pop_front();
    if (parts_->time.clock().NowNanos() - began_ns > kServeNanos + owed_ns) break;
  }
  if (shared && !parts_->scheduler.runnable()) parts_->fair_queue.Run(commit_ns_ + owed_ns, serve, spent);
  parts_->silence.OnServed(now_ns, waiting - events_.size(), arrived);
}

void Leader::Handle(Event& event) {
  if (auto* message = std::get_if<SessionMessageEvent>(&event)) {
    if (message->message->has_request()) quiet_from_ns_ = parts_->time.now() + kQuietAfterNanos;
    parts_->session_messages.Handle(message->channel, *message->message);
    parts_->outbox.AfterCommit([channel = message->channel] { channel->Consumed(); });
  } else if (auto* closed = std::get_if<SessionClosedEvent>(&event)) {
    parts_->handshake.OnClosed(closed->channel.get());
  } else if (auto* server_message = std::get_if<ServerMessageEvent>(&event)) {
    parts_->server_messages.Receive(std::move(*server_message));
  } else if (auto* server_closed = std::get_if<ServerClosedEvent>(&event)) {
    parts_->membership.Closed(server_closed->channel, "its stream broke");
  } else if (auto* call = std::get_if<CallEvent>(&event)) {
    parts_->pipeline.Land();  // not all answers to administrators pass the outbox
    call->call();
  }
}

void Leader::RunOperations() {
  parts_->handshake.RunTail();
  while (parts_->scheduler.runnable() && parts_->pipeline.status().ok()) {
    if (parts_->budget.spent()) return parts_->scheduler.DeferWhatMayWait();
    parts_->scheduler.StepOldest();
  }
}

// At least one, so that a stream of requests starves none.
void Leader::RunDeferred() {
  Scheduler& scheduler = parts_->scheduler;
  for (size_t left = scheduler.deferred(); left > 0 && !scheduler.runnable(); --left) {
    parts_->id_reserver.EnsureIds();
    if (!parts_->pipeline.status().ok()) return;
    scheduler.ResumeOne();
    scheduler.StepOldest();
    RunOperations();
    if (parts_->budget.spent()) return;
  }
}

void Leader::NoteClockStep(int64_t step_ns) {
  const int64_t seconds =
      (step_ns + (step_ns < 0 ? -kNanosPerSecond : kNanosPerSecond) / 2) / kNanosPerSecond;
  if (std::abs(seconds) < kClockJumpSeconds) return;
  parts_->trash_keeper.OnClockJump(seconds);
  parts_->server_keeper.OnClockJump(seconds);
  parts_->health.OnClockJump(seconds);
}

void Leader::RunGate() {
  for (Event& event : parts_->gate.Advance(parts_->time.now())) {
    parts_->id_reserver.EnsureIds();
    if (!parts_->pipeline.status().ok()) return;
    Handle(event);
    RunOperations();
    while (parts_->scheduler.runnable() && parts_->pipeline.status().ok()) parts_->scheduler.StepOldest();
  }
  if (parts_->gate.state() == HistoryGate::State::kConflict && !std::exchange(halted_, true)) Halt();
}

// Sessions are not ended: they go on with the right master.
void Leader::Halt() {
  const Status why(StatusCode::kUnavailable, parts_->gate.Reason());
  for (const auto& [id, server] : parts_->servers.all())
    parts_->membership.Down(*parts_->servers.Find(id), "the master stopped serving");
  for (const auto& [id, session] : parts_->sessions.all()) {
    if (session.channel != nullptr)
      parts_->outbox.AfterCommit([channel = session.channel, why] { channel->Close(why); });
    parts_->sessions.Detach(*parts_->sessions.Find(id));
  }
  parts_->outbox.DiscardMessages();
  parts_->events.Add(Severity::kError, "master.out-of-date", why.message());
}

void Leader::RunPeriodic() {
  parts_->server_messages.ExpireSilent(std::min(parts_->silence.heard_ns(), parts_->silence.taken_ns()));
  parts_->lifecycle.ExpireLeaseRecalls(parts_->silence.heard_ns());
  parts_->lifecycle.EndExpiredSessions();
  parts_->lifecycle.LookAtGrace();
  if (parts_->sessions.TakeGraceExtended()) {
    for (const auto& [id, session] : parts_->sessions.all()) {
      if (!session.in_flight.empty()) parts_->broker.KeepWaiting(id);
    }
  }
  parts_->space.Measure();
  for (auto& [server, mark] : parts_->gate.DueMarks(parts_->pipeline.durable_index(), parts_->time.wall())) {
    proto::MasterToChunkserver message;
    *message.mutable_history() = std::move(mark);
    parts_->to_servers.SendToServer(server, std::move(message));
  }
  parts_->lifecycle.ExpireLockRecalls();
  parts_->capability_keys.Tick();
  parts_->broker.KeepBudget();
  parts_->activity.Expire(parts_->time.now());
  parts_->courtesy.Tick();
  if (parts_->early_purge.short_of_space() && parts_->sessions.courtesy_count() > 0)
    parts_->courtesy.ReleaseOrphans();
}

void Leader::RunTicks() {
  static constexpr auto kTicks = std::to_array<void (*)(Components&)>({
      [](Components& parts) { parts.audit.Tick(); },
      [](Components& parts) { parts.patrol.Tick(); },
      [](Components& parts) { parts.adoption.Tick(); },
      [](Components& parts) { parts.form_adoption.Tick(); },
      [](Components& parts) { parts.forgotten.Tick(); },
      [](Components& parts) { parts.copies.Tick(); },
      [](Components& parts) { parts.erasure.Tick(); },
      [](Components& parts) { parts.server_keeper.Tick(); },  // sees a drain before the last of it is moved
      [](Components& parts) { parts.repair.Tick(); },
      [](Components& parts) { parts.power_cuts.Tick(); },
      [](Components& parts) { parts.warmer.Tick(); },
      [](Components& parts) { parts.cold_keeper.Tick(); },
      [](Components& parts) { parts.health.Tick(); },
      [](Components& parts) { parts.usage_keeper.Tick(); },
      [](Components& parts) { parts.chunk_count.Run(); },
      [](Components& parts) { parts.trash_keeper.Tick(); },
      [](Components& parts) { parts.early_purge.Tick(); },
      [](Components& parts) { parts.readmissions.Tick(); },
      [](Components& parts) { parts.rebalancer.Tick(); },
      [](Components& parts) { parts.status_admin.RecordCapacity(); },
      [](Components& parts) { parts.volume_limits.Tick(); },
      [](Components& parts) { parts.volume_gate.Tick(); },
      [](Components& parts) { parts.snapshots.Tick(); },
      [](Components& parts) { parts.feeds.Tick(); },
      [](Components& parts) { parts.events.Tick(); },
  });
  if (!parts_->gate.open()) {
    next_tick_ = 0;
    return;
  }
  do {
    kTicks[next_tick_](*parts_);
    next_tick_ = (next_tick_ + 1) % kTicks.size();
  } while (next_tick_ != 0 && !parts_->budget.spent());
}

}  // namespace cairn::master
