#include "master/sessions/session_sender.h"

#include <utility>

#include "master/log/commit_pipeline.h"
#include "master/log/outbox.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/sessions/capability_mint.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {

SessionSender::ReadMark SessionSender::Mark() const { return deps_.pipeline.uncommitted_reads(); }

void SessionSender::Send(SessionId id, proto::MasterMessage message, ReadMark mark) {
  Session* session = deps_.sessions.Find(id);
  if (session == nullptr || session->channel == nullptr) return;
  TellServers(*session);
  message.set_wall_ns(deps_.time.wall());
  deps_.mint.Attach(*session, message);
  if (!session->greeted) return session->after_greeting.push_back(std::move(message));
  if (mark == Mark()) return deps_.outbox.ToSessionEarly(session->channel, std::move(message));
  deps_.outbox.ToSession(session->channel, std::move(message));
}

size_t SessionSender::TellServers(Session& session) {
  if (session.channel == nullptr || session.servers_version == deps_.servers.version()) return 0;
  auto changed =
      deps_.servers.AddressesChangedAfter(std::exchange(session.servers_version, deps_.servers.version()));
  proto::MasterMessage message;
  for (proto::ServerAddress& address : changed)
    *message.mutable_notice()->mutable_servers()->add_servers() = std::move(address);
  if (!changed.empty()) Send(session.id, std::move(message));
  return changed.size();
}

void SessionSender::Answer(SessionId id, proto::Reply reply, ReadMark mark) {
  Session* session = deps_.sessions.Find(id);
  if (session == nullptr) return;
  session->in_flight.erase(reply.number());
  deps_.attach_credit(&reply);
  proto::MasterMessage message;
  *message.mutable_reply() = std::move(reply);
  Send(id, std::move(message), mark);
}

void SessionSender::AnswerCapabilities(const Session& session, const proto::Request& request) {
  Send(session.id, deps_.mint.Answer(session, request));
}

}  // namespace cairn::master
