#include "master/requests/session_handshake.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/features.h"
#include "common/log.h"
#include "common/wire/frame.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/log/outbox.h"
#include "master/requests/lease_claims.h"
#include "master/requests/request_needs.h"
#include "master/requests/session_access.h"
#include "master/requests/volume_limits.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/term.h"
#include "master/servers/server_registry.h"
#include "master/sessions/courtesy.h"
#include "master/sessions/file_locks.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/log_tail.h"
#include "master/sessions/session_lifecycle.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_sender.h"
#include "master/sessions/session_volumes.h"
#include "master/state/chunk_queries.h"
#include "master/state/state_machine.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxNameBytesOfClient = 255;

// One host must not take the places of all others.
Status RoomForSession(const SessionHandshake::Deps& deps, const std::string& host) {
  const CoreOptions& options = deps.options;
  if (deps.sessions.courtesy_count() > 0) {
    if (!host.empty() && deps.sessions.OfHost(host) >= options.max_sessions_per_host)
      deps.lifecycle.EndOldestCourtesy(host);
    if (deps.sessions.all().size() >= options.max_sessions) deps.lifecycle.EndOldestCourtesy("");
  }
  const size_t sessions = deps.sessions.all().size();
  if (sessions >= options.max_sessions) {
    return Status(StatusCode::kResourceExhausted,
                  "this master has " + std::to_string(sessions) +
                      " sessions, its limit (--max-sessions); see `cairn config show max-sessions`");
  }
  if (sessions < options.max_sessions_per_host || host.empty() ||
      deps.sessions.OfHost(host) < options.max_sessions_per_host)
    return Status::Ok();
  return Status(StatusCode::kResourceExhausted,
                host + " has " + std::to_string(options.max_sessions_per_host) +
                    " sessions at this master, the limit of one host (--max-sessions-per-host)");
}

// The session that a Hello continues; null if it has ended.
Session* SessionToResume(const SessionHandshake::Deps& deps, const proto::Hello& hello) {
  Session* session = deps.sessions.Find(SessionId(hello.session()));
  if (session == nullptr || !session->courtesy) return session;
  if (deps.tail.BringsLost(hello)) {
    // Others have gone on without these commands, so they cannot be applied in their order any more.
    deps.lifecycle.Evict(*session, "it returned too late with changes that the master lost with its power");
    return nullptr;
  }
  deps.courtesy.Resume(*session);
  return session;
}

// `session` is null or no longer renewed.
Status RefusalToResume(const Session* session, const proto::Hello& hello) {
  const std::string name = "session " + std::to_string(hello.session());
  if (session == nullptr) return {StatusCode::kSessionUnknown, name + " is not known; start a new one"};
  if (session->may_lapse)
    return {StatusCode::kUnavailable,
            name + " can be resumed when its lease period is over: " + session->doomed};
  return {StatusCode::kSessionUnknown, name + " has ended: " + session->doomed + "; start a new one"};
}

}  // namespace

SessionHandshake::SessionHandshake(const Deps& deps)
    : deps_(deps),
      screen_({deps.time, deps.timers, deps.scheduler, deps.sessions, deps.session_access, deps.claims,
               deps.tail, deps.meta, [this](const ClaimScreen::Job& job) {
                 Answer(job.channel, job.hello, job.lost_commands, &job);
                 if (job.closed) OnClosed(job.channel.get());
               }}) {}

void SessionHandshake::OnHello(const std::shared_ptr<SessionChannel>& channel, const proto::Hello& hello) {
  if (hello.wire_version() != wire::kWireVersion) {
    channel->Close(Status(StatusCode::kVersionMismatch,
                          "the client speaks wire version " + std::to_string(hello.wire_version()) +
                              ", this master " + std::to_string(wire::kWireVersion)));
    return;
  }
  if (!hello.cluster_id().empty() && hello.cluster_id() != deps_.identity.cluster_id) {
    channel->Close(Status(StatusCode::kWrongCluster, "the client wants cluster " + hello.cluster_id() +
                                                         ", this master serves cluster " +
                                                         deps_.identity.cluster_id));
    return;
  }
  if (const Session* own = deps_.sessions.FindByChannel(channel.get());
      own != nullptr && own->id.value() != hello.session()) {
    channel->Close(
        Status(StatusCode::kMalformed, "there is a session on this stream already: one stream has one"));
    return;
  }
  if (screen_.Holds(SessionId(hello.session()), channel.get())) {
    channel->Close({StatusCode::kUnavailable, "an earlier Hello is still being checked; say Hello again"});
    return;
  }
  // A peer that Answer will refuse must not touch the session.
  if (hello.session() != 0 && deps_.session_access.Admit(channel->principal(), hello).ok()) {
    // Expire sessions first: the leases of an overdue one may have been granted to others.
    deps_.lifecycle.EndExpiredSessions();
    Session* session = SessionToResume(deps_, hello);
    if (session != nullptr && deps_.tail.Hold(channel, hello)) {
      deps_.sessions.MarkPresent(*session, deps_.time.now());  // answered when the others are here, too
      return;
    }
    if (session != nullptr &&
        deps_.tail.HoldUntilDurable(channel, session, [this, channel, hello] { OnHello(channel, hello); }))
      return;
    if (session != nullptr && screen_.Hold(channel, *session, hello, 0)) return;
  }
  Answer(channel, hello, 0);
}

void SessionHandshake::OnClosed(const SessionChannel* channel) {
  if (Session* session = deps_.sessions.FindByChannel(channel)) deps_.lifecycle.OnStreamClosed(*session);
  deps_.tail.Closed(channel);
  screen_.OnClosed(channel);
}

void SessionHandshake::RunTail() {
  if (!deps_.tail.HasHeld()) return;
  if (deps_.sessions.InGrace(deps_.time.now()) && deps_.options.rules.Hold(ServiceRule::kTailWaitsForAll))
    return;
  // End missing sessions first: the replayed commands may grant their leases to others.
  deps_.lifecycle.EndExpiredSessions();
  if (deps_.sessions.InGrace(deps_.time.now()) && deps_.options.rules.Hold(ServiceRule::kTailWaitsForAll))
    return;
  std::vector<LogTail::Held> ready = deps_.tail.Run();
  deps_.lifecycle
      .EndExpiredSessions();  // who brought something, and was gone again before it could be answered
  if (!deps_.pipeline.CommitAndSync()) return;
  for (const LogTail::Held& held : ready) {
    Session* session = deps_.sessions.Find(SessionId(held.hello.session()));
    if (session == nullptr || !screen_.Hold(held.channel, *session, held.hello, held.lost_commands))
      Answer(held.channel, held.hello, held.lost_commands);
  }
}

void SessionHandshake::Answer(const std::shared_ptr<SessionChannel>& channel, const proto::Hello& hello,
                              uint32_t lost_commands, const ClaimScreen::Job* screened) {
  proto::MasterMessage message;
  message.set_wall_ns(deps_.time.wall());
  proto::HelloReply* reply = message.mutable_hello_reply();
  reply->set_cluster_id(deps_.identity.cluster_id);
  reply->set_lost_commands(lost_commands);
  reply->set_lease_ms(static_cast<uint32_t>(deps_.options.session_lease_ms));
  reply->set_incarnation(deps_.identity.incarnation);
  reply->set_write_timeout_ms(static_cast<uint32_t>(deps_.options.write_timeout_ms));
  reply->set_squash_root(deps_.options.root_squash);
  reply->set_takes_modes(true);
  reply->set_bandwidth_limits(deps_.limits.limits_bandwidth());
  reply->set_features(Features::SharedWith(hello.features()).bits());
  reply->set_max_read_leases(deps_.options.max_read_leases_per_session);
  const bool learns_masters = Features::SharedWith(hello.features()).Has(Feature::kMasterDirectory);
  if (learns_masters && deps_.identity.directory.log_id() != 0)
    *reply->mutable_directory() = deps_.identity.directory;
  auto send = [&] { deps_.outbox.ToSession(channel, std::move(message)); };

  if (const Status admitted = deps_.session_access.Admit(channel->principal(), hello); !admitted.ok()) {
    *reply->mutable_status() = ToProto(admitted);
    send();
    deps_.outbox.AfterCommit([channel, admitted] { channel->Close(admitted); });
    return;
  }
  Session* session = nullptr;
  bool after_restart = false;
  if (hello.session() == 0 && screened == nullptr) {
    if (const Status room = RoomForSession(deps_, channel->host()); !room.ok()) {
      *reply->mutable_status() = ToProto(room);
      send();
      deps_.outbox.AfterCommit([channel, room] { channel->Close(room); });
      return;
    }
    proto::LogCommand command;
    const SessionId id = deps_.ids.NextSession();
    auto* open = command.mutable_open_session();
    open->set_session(id.value());
    open->set_client_name(hello.client_name().substr(0, kMaxNameBytesOfClient));
    open->set_host_id(hello.host_id().substr(0, kMaxNameBytesOfClient));
    const ApplyResult result = deps_.pipeline.Apply(command);
    if (!result.ok()) {
      *reply->mutable_status() = result.reply.status();
      send();
      return;
    }
    session = &deps_.sessions.Add(id, open->client_name(), open->host_id(), deps_.time.now());
    deps_.volumes.OnOpened(*session);
    CAIRN_LOG(Info, "session {} opened by {}", id.value(), open->client_name());
    // A client that lost its session still has its files open.
    if (screen_.Hold(channel, *session, hello, 0)) return;
  } else {
    session = deps_.sessions.Find(screened != nullptr ? screened->session : SessionId(hello.session()));
    if (session == nullptr || !session->doomed.empty()) {
      *reply->mutable_status() = ToProto(RefusalToResume(session, hello));
      send();
      return;
    }
    if (session->courtesy) {
      // It lapsed while this Hello was held. Served so, it would lose leases without a recall.
      deps_.outbox.AfterCommit([channel] {
        channel->Close(Status(StatusCode::kUnavailable, "the session's lease expired; say Hello again"));
      });
      return;
    }
    after_restart = std::exchange(session->unclaimed, false);
    session->returned = false;
    if (session->channel != nullptr && session->channel != channel) {
      deps_.outbox.AfterCommit([old = session->channel] {
        old->Close(Status(StatusCode::kCancelled, "the session continues on another stream"));
      });
    }
  }
  deps_.session_access.Bind(*session, channel->principal(), hello, reply);
  deps_.sessions.Attach(*session, channel, deps_.time.now());
  session->greeted = hello.session() != 0;
  deps_.sessions.SetHost(*session, channel->host());
  deps_.session_access.RecordActor(*session);
  session->learns_masters = learns_masters;
  session->asks_for_credit = Features::SharedWith(hello.features()).Has(Feature::kQuotaCredit);
  session->takes_snapshot_leases = Features::SharedWith(hello.features()).Has(Feature::kSnapshotLeases);
  if (hello.features() == 0)
    CAIRN_LOG(Info, "session {} is a client of the first release: upgrade it", session->id.value());
  reply->set_session(session->id.value());
  reply->set_last_request(LastStoredRequest(deps_.meta, session->id));
  session->newest_request = std::max(session->newest_request, reply->last_request());
  for (proto::ServerAddress& address : deps_.servers.Addresses()) *reply->add_servers() = std::move(address);
  session->servers_version = deps_.servers.version();
  reply->set_forgot((after_restart || hello.incarnation() != 0) &&
                    deps_.tail.MayHaveForgotten(hello.incarnation()) &&
                    deps_.options.rules.Hold(ServiceRule::kForgetfulMasterEndsReads));
  session->client_version = hello.client_version().substr(0, kMaxNameBytesOfClient);
  deps_.courtesy.SetMayLapse(*session,
                             deps_.options.courtesy_ms > 0 &&
                                 Features::SharedWith(hello.features()).Has(Feature::kCourtesySessions));
  deps_.courtesy.Revalidate(*session, hello, reply);
  proto::Hello permitted;
  if (screened != nullptr) {
    reply->MergeFrom(screened->refused);
  } else {
    permitted = PermittedClaims(deps_.session_access.Of(*session), hello, reply);
  }
  const proto::Hello& claimed = screened != nullptr ? screened->permitted : permitted;
  deps_.claims.TakeClaims(*session, claimed,
                          {.after_restart = after_restart, .screened = screened != nullptr}, reply);
  deps_.file_locks.Claim(*session, claimed, after_restart, reply);
  if (after_restart) deps_.volumes.OnReturned(*session);
  const int64_t grace_left = deps_.sessions.GraceLeft(deps_.time.now());
  reply->set_grace_left_ms(static_cast<uint32_t>(grace_left / kNanosPerMilli));
  if (grace_left == 0) deps_.scheduler.WakeGraceWaiters();
  if (hello.session() == 0) {
    // Sync first. A master that forgot the session would wait neither for it nor for its replay.
    deps_.pipeline.WhenDurable(deps_.pipeline.log_index(), [this, channel, id = session->id,
                                                            message = std::move(message)]() mutable {
      deps_.outbox.ToSession(channel, std::move(message));
      Session* greeted = deps_.sessions.Find(id);
      if (greeted == nullptr) return;
      greeted->greeted = true;
      for (proto::MasterMessage& later : std::exchange(greeted->after_greeting, {}))
        deps_.to_sessions.Send(id, std::move(later));
    });
    return;
  }
  send();
  deps_.broker.SendRecalls(deps_.leases.PendingRecalls(session->id));
  deps_.file_locks.Resumed(session->id);
}

}  // namespace cairn::master
