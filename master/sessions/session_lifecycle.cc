#include "master/sessions/session_lifecycle.h"

#include <utility>

#include "common/log.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/outbox.h"
#include "master/runtime/inode_queue.h"
#include "master/runtime/operation.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"
#include "master/sessions/courtesy.h"
#include "master/sessions/file_locks.h"
#include "master/sessions/inode_access.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/log_tail.h"
#include "master/sessions/session_teardown.h"
#include "master/state/chunk_queries.h"
#include "master/state/keys.h"
#include "master/state/state_machine.h"
#include "master/store/feature_level.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr std::string_view kLeaseTermName = "master/lease_ms";

// Holds the reason from an eviction until the session has ended, so that the next leader does not resume it.
std::string EvictionKey(SessionId session) { return "master/evicted/" + keys::Key(session.value()); }

}  // namespace

void SessionLifecycle::InheritTerm() {
  const std::string record = deps_.meta.Get(Family::kMeta, kLeaseTermName).value_or("");
  // HelloReply.lease_ms has 32 bits.
  const int64_t term_ms =
      record.size() == sizeof(uint64_t) ? static_cast<uint32_t>(keys::NumberAt(record, 0)) : 0;
  longer_term_recorded_ = term_ms > deps_.options.session_lease_ms && deps_.sessions.alive() > 0;
  if (longer_term_recorded_) {
    deps_.sessions.InheritTerm(term_ms * kNanosPerMilli, deps_.time.now());
  } else if (term_ms != deps_.options.session_lease_ms) {
    RecordOwnTerm();
  }
}

void SessionLifecycle::RecordOwnTerm() {
  deps_.pipeline.Put(Family::kMeta, kLeaseTermName,
                     keys::Key(static_cast<uint64_t>(deps_.options.session_lease_ms)));
  longer_term_recorded_ = false;
}

void SessionLifecycle::Start() {
  for (const SessionEntry& entry : AllSessions(deps_.meta)) {
    deps_.sessions.AddMissing(entry.session, entry.record.client_name(), entry.record.host_id());
    deps_.courtesy.Restore(*deps_.sessions.Find(entry.session), entry.record);
    if (auto reason = deps_.meta.Get(Family::kMeta, EvictionKey(entry.session)))
      deps_.sessions.Find(entry.session)->doomed = *std::move(reason);
  }
  InheritTerm();
  deps_.sessions.StartGrace(deps_.time.now());
  in_grace_ = deps_.sessions.InGrace(deps_.time.now());
}

bool SessionLifecycle::GraceJustEnded() const {
  return in_grace_ && !deps_.sessions.InGrace(deps_.time.now());
}

void SessionLifecycle::LookAtGrace() {
  if (longer_term_recorded_ && deps_.time.now() >= deps_.sessions.inherited_until_ns()) RecordOwnTerm();
  const bool in_grace = deps_.sessions.InGrace(deps_.time.now());
  if (in_grace_ && !in_grace) CAIRN_LOG(Info, "the grace period is over");
  in_grace_ = in_grace;
  if (in_grace) return;
  if (!deps_.tail.HasHeld()) deps_.pipeline.TailRecovered();
  deps_.scheduler.WakeGraceWaiters();
}

void SessionLifecycle::EndExpiredSessions() {
  for (SessionId expired : deps_.sessions.Expired(deps_.time.now())) {
    if (Session* session = deps_.sessions.Find(expired)) {
      const std::string reason = session->doomed.empty() ? "it was not renewed in time" : session->doomed;
      if (MayLapse(*session)) {
        Lapse(*session, reason);
      } else {
        EndSession(*session, SessionEnd::kLost, reason);
      }
    }
  }
}

void SessionLifecycle::OnStreamClosed(Session& session) {
  constexpr int64_t kReconnectNanos = 250 * kNanosPerMilli;
  deps_.sessions.Detach(session);
  if (!session.brief_until_ns) return;
  const int64_t due_ns = std::max(*session.brief_until_ns, deps_.time.now() + kReconnectNanos);
  if (due_ns >= session.expires_ns) return;
  session.brief_until_ns = due_ns;
  deps_.timers.At(due_ns, [this, id = session.id, due_ns] {
    Session* gone = deps_.sessions.Find(id);
    if (gone == nullptr || gone->channel != nullptr || gone->held || gone->brief_until_ns != due_ns) return;
    if (MayLapse(*gone)) Lapse(*gone, "its connection closed unexpectedly");
  });
}

bool SessionLifecycle::MayLapse(const Session& session) const {
  if (!session.may_lapse || session.courtesy || deps_.options.courtesy_ms == 0) return false;
  // If the log lost the return of one of its write leases, the replay needs that lease to be free.
  return !deps_.tail.GrantsAnyOf(deps_.leases.WriteLeases(session.id));
}

void SessionLifecycle::Lapse(Session& session, const std::string& reason) {
  const bool waited_for = session.missing;
  Disconnect(session, Status(StatusCode::kUnavailable, "the session's lease expired: " + reason));
  deps_.courtesy.Lapse(session, reason);
  if (!waited_for) return;
  // Until the lapse is durable, the next master would believe its claims.
  deps_.sessions.HoldGrace();
  deps_.pipeline.WhenDurable(session.lapse, [this] {
    deps_.sessions.ReleaseGrace();
    if (!deps_.sessions.InGrace(deps_.time.now())) deps_.scheduler.WakeGraceWaiters();
  });
}

void SessionLifecycle::Disconnect(Session& session, const Status& why) {
  if (session.channel != nullptr)
    deps_.outbox.AfterCommit([channel = session.channel, why] { channel->Close(why); });
  deps_.sessions.Detach(session);
  for (const auto& [number, operation] : std::exchange(session.in_flight, {})) {
    if (auto* op = deps_.scheduler.FindOperation<Operation>(operation)) {
      op->OnSessionEnded();
      deps_.scheduler.Wake(operation);
    }
  }
}

void SessionLifecycle::Evict(Session& session, const std::string& reason) {
  if (session.courtesy) {
    EndSession(session, SessionEnd::kLost, reason);
    return;
  }
  deps_.courtesy.SetMayLapse(session, false);
  if (FeatureLevel(deps_.meta) >= kReplicatedFeatureLevel)
    deps_.pipeline.Put(Family::kMeta, EvictionKey(session.id), reason);
  StopRenewing(session, reason);
}

void SessionLifecycle::EndOldestCourtesy(const std::string& host) {
  const Session* oldest = nullptr;
  for (const auto& [id, session] : deps_.sessions.all()) {
    if (!session.courtesy || (!host.empty() && session.host != host)) continue;
    if (oldest == nullptr || session.lapse < oldest->lapse) oldest = &session;
  }
  if (oldest != nullptr) Evict(*deps_.sessions.Find(oldest->id), "a new session needs its place");
}

void SessionLifecycle::EndSession(Session& session, SessionEnd end, const std::string& reason) {
  const SessionId id = session.id;
  if (end == SessionEnd::kGoodbye) {
    CAIRN_LOG(Info, "session {} ({}) was closed by its client", id.value(), session.client_name);
  } else {
    deps_.events.Add(
        Severity::kWarning, "session.lost",
        "session " + std::to_string(id.value()) + " (" + session.client_name + ") ends: " + reason);
  }
  Disconnect(session, Status(StatusCode::kSessionUnknown, "the session ended: " + reason));
  const bool waited_for = session.missing || deps_.tail.HasHeld();
  const bool evicted = !session.doomed.empty();
  const bool sliced =
      FeatureLevel(deps_.meta) >= kReplicatedFeatureLevel &&
      deps_.options.rules.Hold(ServiceRule::kLostStaysLost) &&
      HoldsMoreThan(deps_.meta, id, deps_.timers.RoundIsSpent() ? 0 : deps_.options.slice_chunks);
  if (sliced) {
    deps_.courtesy.SetMayLapse(session, false);
    deps_.pipeline.Put(Family::kMeta, EvictionKey(id), reason.empty() ? "the client closed it" : reason);
    deps_.pipeline.NextIndex();
  } else if (session.principal.role == security::Role::kUser) {
    ForgetOpenRights(deps_.pipeline, id);
  }
  deps_.sessions.Remove(id);
  if (waited_for) deps_.sessions.HoldGrace();
  const auto free = [this, id, waited_for] {
    for (InodeId inode : deps_.leases.DropSession(id)) deps_.scheduler.WakeInode(inode);
    deps_.file_locks.SessionEnded(id);
    if (waited_for) deps_.sessions.ReleaseGrace();
    if (!deps_.sessions.InGrace(deps_.time.now())) deps_.scheduler.WakeGraceWaiters();
  };
  if (sliced) return SessionTeardown{deps_, id, free, [this, id] { Close(id, /*evicted=*/true)(); }}.Start();
  const auto finish = [free, dispatch = Close(id, evicted)] {
    free();
    dispatch();
  };
  // After a power cut the master would resume the session, with leases that others have been granted since. A
  // cleanly closed session never resumes, so it skips the sync.
  if (end == SessionEnd::kGoodbye || !deps_.options.rules.Hold(ServiceRule::kLostStaysLost)) return finish();
  deps_.pipeline.WhenDurable(deps_.pipeline.log_index(), finish);
  if (!deps_.sessions.InGrace(deps_.time.now())) deps_.scheduler.WakeGraceWaiters();
}

std::function<void()> SessionLifecycle::Close(SessionId id, bool evicted) {
  if (evicted) deps_.pipeline.Delete(Family::kMeta, EvictionKey(id));
  proto::LogCommand command;
  command.mutable_close_session()->set_session(id.value());
  const ApplyResult closed = deps_.pipeline.ApplyDeferred(command);
  return [this, command, effects = closed.effects] { deps_.pipeline.DispatchEffects(effects, command); };
}

void SessionLifecycle::StopRenewing(Session& session, const std::string& reason) {
  if (!session.doomed.empty() || session.courtesy) return;
  CAIRN_LOG(Warning, "session {} ({}) is not renewed any more: {}", session.id.value(), session.client_name,
            reason);
  session.doomed = reason;
  if (!deps_.options.rules.Hold(ServiceRule::kTermRunsOut)) EndSession(session, SessionEnd::kLost, reason);
}

void SessionLifecycle::ExpireLeaseRecalls(int64_t heard_ns) {
  for (SessionId overdue : deps_.leases.OverdueSessions(heard_ns)) {
    if (Session* session = deps_.sessions.Find(overdue))
      StopRenewing(*session, "it did not answer a recall in time");
  }
}

void SessionLifecycle::ExpireLockRecalls() {
  for (SessionId session : deps_.file_locks.Overdue()) {
    // A session that has ended loses its locks once its end is durable.
    if (Session* found = deps_.sessions.Find(session))
      StopRenewing(*found, "it did not give back the locks of a file in time");
  }
}

}  // namespace cairn::master
