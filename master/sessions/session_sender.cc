#include "master/sessions/session_sender.h"

#include <utility>

#include "master/log/commit_pipeline.h"
#include "master/log/outbox.h"
#include "master/sessions/capability_mint.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {

SessionSender::ReadMark SessionSender::Mark() const { return deps_.pipeline.uncommitted_reads(); }

void SessionSender::Send(SessionId id, proto::MasterMessage message, ReadMark mark) {
  Session* session = deps_.sessions.Find(id);
  if (session == nullptr || session->channel == nullptr) return;
  deps_.mint.Attach(*session, message);
  if (!session->greeted) return session->after_greeting.push_back(std::move(message));
  if (mark == Mark()) return deps_.outbox.ToSessionEarly(session->channel, std::move(message));
  deps_.outbox.ToSession(session->channel, std::move(message));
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
