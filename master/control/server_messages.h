// Routes the messages of chunkservers. Replica reports are queued and handled a few at a time, so that they
// do not hold up clients. Nothing that a peer sends is asserted.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>

#include "master/runtime/channels.h"

namespace cairn::master {

class Stripes;
class ServerSender;
class Commander;
class ForgottenWrites;
class Outbox;
class ReplicaAudit;
class RoundClock;
class ServerMembership;
class ServerRegistry;
struct CoreOptions;

class ServerMessages {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Outbox& outbox;
    ServerRegistry& servers;
    Commander& commander;
    ForgottenWrites& forgotten;
    ReplicaAudit& audit;
    ServerMembership& membership;
    ServerSender& to_servers;
    const Stripes& stripes;
  };

  explicit ServerMessages(const Deps& deps) : deps_(deps) {}

  void Receive(ServerMessageEvent event);
  bool has_reports() const { return !reports_.empty(); }
  // Works on the queue for about two milliseconds.
  void RunReports();
  // Marks servers without a recent heartbeat as down.
  void ExpireSilent(int64_t heard_ns);

 private:
  // Heartbeats, results of commands, and what does not come behind a report are handled at once; the rest
  // waits for RunReports.
  bool WaitsWithReports(const ServerMessageEvent& event) const;
  void Handle(const std::shared_ptr<ServerChannel>& channel, proto::ChunkserverMessage& message);

  const Deps deps_;
  // What chunkservers say of their replicas, and everything that they said behind it; and of whom how much
  // there is.
  std::deque<ServerMessageEvent> reports_;
  std::map<const ServerChannel*, size_t> reports_of_;
};

}  // namespace cairn::master
