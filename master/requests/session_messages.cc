#include "master/requests/session_messages.h"

#include <algorithm>
#include <map>

#include "common/features.h"
#include "common/log.h"
#include "common/requests/request_traits.h"
#include "common/wire/frame.h"
#include "master/log/commit_pipeline.h"
#include "master/requests/lease_returns.h"
#include "master/requests/reply_filter.h"
#include "master/requests/request_factory.h"
#include "master/requests/request_needs.h"
#include "master/requests/session_access.h"
#include "master/requests/session_handshake.h"
#include "master/requests/volume_limits.h"
#include "master/runtime/options.h"
#include "master/runtime/request_metrics.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/servers/server_registry.h"
#include "master/sessions/activity_meter.h"
#include "master/sessions/courtesy.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_lifecycle.h"
#include "master/sessions/session_sender.h"
#include "master/state/chunk_queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

// A stored reply as it is true now: leases that ended meanwhile must not be used again.
void KeepPresentLeases(const LeaseTable& leases, SessionId session, proto::Reply* reply) {
  proto::Reply kept;
  for (const proto::Lease& lease : reply->leases()) {
    const HeldLease* held = leases.Find(InodeId(lease.inode()), session);
    if (held != nullptr && held->number == Epoch(lease.number())) *kept.add_leases() = lease;
  }
  if (reply->has_entry()) {
    const InodeId inode(reply->entry().attr().inode());
    const HeldLease* held = leases.Find(inode, session);
    const bool told = std::any_of(kept.leases().begin(), kept.leases().end(),
                                  [&](const proto::Lease& lease) { return lease.inode() == inode.value(); });
    if (held != nullptr && !told) {
      proto::Lease* lease = kept.add_leases();
      lease->set_inode(inode.value());
      lease->set_mode(static_cast<proto::LeaseMode>(held->mode));
      lease->set_number(held->number.value());
    }
  }
  *reply->mutable_leases() = kept.leases();
}

}  // namespace

void SessionMessages::Handle(const std::shared_ptr<SessionChannel>& channel, proto::ClientMessage& message) {
  if (message.has_hello()) {
    deps_.handshake.OnHello(channel, message.hello());
    return;
  }
  Session* session = deps_.sessions.FindByChannel(channel.get());
  if (session == nullptr) {
    // Either no Hello came first, or the session ended or moved to another stream meanwhile.
    channel->Close(Status(StatusCode::kSessionUnknown, "no session on this stream; say Hello"));
    return;
  }
  deps_.courtesy.Confirm(*session);  // a client sends nothing before it has the reply to its Hello
  if (!large_commits_.Take(channel, message)) Serve(*session, message);
}

void SessionMessages::Serve(Session& session, proto::ClientMessage& message) {
  if (message.has_renew() || message.has_goodbye()) deps_.activity.TakeReport(deps_.session_access.Of(session), message, deps_.time.now());
  switch (message.kind_case()) {
    case proto::ClientMessage::kRequest:
      OnRequest(session, *message.mutable_request());
      break;
    case proto::ClientMessage::kRenew:
      OnRenew(session, message.renew());
      break;
    case proto::ClientMessage::kRecallReply:
      if (message.recall_reply().has_commit())
        TrimCommit(deps_.session_access.Of(session), message.mutable_recall_reply()->mutable_commit());
      if (!message.recall_reply().done()) deps_.courtesy.OnStillFlushing(session, message.recall_reply());
      deps_.lease_returns.OnRecallReply(session, message.recall_reply());
      break;
    case proto::ClientMessage::kGoodbye:
      deps_.lifecycle.EndSession(session, SessionEnd::kGoodbye, "the client closed it");
      break;
    default:
      session.channel->Close(Status(StatusCode::kMalformed, "an empty message"));
  }
}

void SessionMessages::OnRequest(Session& session, proto::Request& request) {
  if (session.in_flight.contains(request.number())) return;  // sent again after a reconnect; it is under way
  auto refuse = [&](const Status& status) {
    proto::Reply reply;
    reply.set_number(request.number());
    *reply.mutable_status() = ToProto(status);
    deps_.to_sessions.Answer(session.id, std::move(reply));
  };
  session.refused.erase(session.refused.begin(), session.refused.upper_bound(request.acked_through()));
  if (const auto before = session.refused.find(request.number()); before != session.refused.end()) return refuse(before->second);
  if (session.in_flight.size() >= deps_.options.max_requests_per_session) {
    return refuse(Status(
        StatusCode::kResourceExhausted,
        "the session has " + std::to_string(session.in_flight.size()) + " requests outstanding, its limit"));
  }
  const bool stores_result = TraitsOf(request).Has(RequestTraits::kStored);
  if (stores_result && request.number() > session.newest_request) {
    session.newest_request = request.number();
    deps_.pipeline.NoteAbsent(Family::kResults, keys::StoredResult(session.id, request.number()));
  } else if (stores_result) {
    if (auto stored = StoredReply(deps_.meta, session.id, request.number())) {
      deps_.lease_returns.OnRepeatedWriteBack(session.id, request.write_back(), *stored);
      KeepPresentLeases(deps_.leases, session.id, &*stored);
      FilterReply(deps_.session_access.Of(session), &*stored);
      stored->set_number(request.number());
      deps_.to_sessions.Answer(session.id, *std::move(stored));
      return;
    }
  }
  if (const Status allowed = deps_.session_access.Authorize(session, &request); !allowed.ok()) {
    session.refused[request.number()] = allowed;
    if (session.refused.size() > deps_.options.max_requests_per_session) session.refused.erase(session.refused.begin());
    return refuse(allowed);
  }
  ++session.requests;
  deps_.activity.CountRequest(session.id, request, deps_.time.now());
  deps_.metrics.CountRequest(static_cast<int>(request.op_case()));
  if (request.has_capabilities()) return deps_.to_sessions.AnswerCapabilities(session, request);
  const uint64_t number = request.number();
  const VolumeLimits::Cost cost = deps_.limits.Assess(session, deps_.session_access.Of(session), request);
  const OperationId id = deps_.scheduler.StartOperation(deps_.requests.MakeOperation(session.id, std::move(request)));
  session.in_flight[number] = id;
  deps_.limits.Charge(cost, id);
}

void SessionMessages::OnRenew(Session& session, const proto::Renew& renew) {
  constexpr size_t kMaxUnreached = 16;
  constexpr size_t kMaxAddressBytes = 300;
  session.clock_skew_ms = renew.clock_skew_ms();
  if (renew.times_told()) session.owes_times = false;
  session.unreached_masters.clear();
  for (const std::string& address : renew.unreached_masters()) {
    if (session.unreached_masters.size() < kMaxUnreached) session.unreached_masters.push_back(address.substr(0, kMaxAddressBytes));
  }
  if (!session.doomed.empty() && deps_.options.rules.Hold(ServiceRule::kEvictedIsNotRenewed)) return;
  deps_.sessions.Renew(session, deps_.time.now());
  if (const int64_t brief_ns = renew.brief_term_ms() * kNanosPerMilli; brief_ns != 0)
    session.brief_until_ns = std::max(session.brief_until_ns.value_or(0), deps_.time.now() + brief_ns + brief_ns / 32);
  proto::MasterMessage message;
  proto::RenewReply* reply = message.mutable_renew_reply();
  reply->set_number(renew.number());
  reply->set_bandwidth_limits(deps_.limits.limits_bandwidth());
  // About 2,000 renewals a second in all.
  if (const size_t count = deps_.sessions.all().size(); count > 1'000) reply->set_interval_ms(static_cast<uint32_t>(std::min<size_t>(count / 2, 2'000)));
  deps_.to_sessions.Send(session.id, std::move(message));
}

}  // namespace cairn::master
