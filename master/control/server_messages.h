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
  // False for heartbeats, command results, and messages with no report queued before them. The others wait
  // for RunReports.
  bool WaitsWithReports(const ServerMessageEvent& event) const;
  void Handle(const std::shared_ptr<ServerChannel>& channel, proto::ChunkserverMessage& message);

  const Deps deps_;
  // Replica reports and the messages queued behind them, and their count per server.
  std::deque<ServerMessageEvent> reports_;
  std::map<const ServerChannel*, size_t> reports_of_;
};

}  // namespace cairn::master
