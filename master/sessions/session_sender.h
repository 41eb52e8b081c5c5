// Addresses messages to sessions by id. They are sent after this round's commit.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <optional>
#include <utility>

#include "common/ids.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class CapabilityMint;
class CommitPipeline;
class Outbox;
class RoundClock;
class ServerRegistry;
class SessionRegistry;
struct Session;

class SessionSender {
 public:
  struct Deps {
    const RoundClock& time;
    Outbox& outbox;
    const CommitPipeline& pipeline;
    CapabilityMint& mint;
    SessionRegistry& sessions;
    const ServerRegistry& servers;
    // Adds the quota credit of the write leases in a reply.
    std::function<void(proto::Reply*)> attach_credit;
  };

  explicit SessionSender(Deps deps) : deps_(std::move(deps)) {}

  // Taken before a message's content is read. The message then need not wait for uncommitted changes that it
  // did not see.
  using ReadMark = std::optional<uint64_t>;
  ReadMark Mark() const;

  // Dropped if the session is not connected; held back while its Hello is unanswered.
  void Send(SessionId id, proto::MasterMessage message, ReadMark mark = {});
  // Sends the servers that changed since the session last heard, and returns their number. Send does that
  // first, so no layout names a server that its client does not know.
  size_t TellServers(Session& session);
  // Also marks the request as no longer in flight.
  void Answer(SessionId id, proto::Reply reply, ReadMark mark = {});
  void AnswerCapabilities(const Session& session, const proto::Request& request);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
