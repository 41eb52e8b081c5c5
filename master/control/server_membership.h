// Registers chunkservers, takes their heartbeats and marks them as down, and informs the components that keep
// state about a server.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "master/runtime/channels.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

class CapabilityKeys;
class Commander;
class CommitPipeline;
class DiskAdoption;
class EventLog;
class ForgottenWrites;
class IdAllocator;
class MetaReader;
class Outbox;
class PowerCutWatch;
class Rebalancer;
class RepairManager;
class ReplicaAudit;
class RequestMetrics;
class RestoreWitnesses;
class RoundClock;
class ServerKeeper;
class ServerSender;
class SilenceClock;
class SpareRoom;
struct CoreOptions;
struct TermIdentity;

class ServerMembership {
 public:
  struct Deps {
    const CoreOptions& options;
    const TermIdentity& identity;
    const RoundClock& time;
    const SilenceClock& silence;
    RequestMetrics& metrics;
    Outbox& outbox;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    EventLog& events;
    ServerRegistry& servers;
    ServerSender& to_servers;
    CapabilityKeys& capability_keys;
    Commander& commander;
    ForgottenWrites& forgotten;
    ReplicaAudit& audit;
    RepairManager& repair;
    ServerKeeper& server_keeper;
    DiskAdoption& disk_adoption;
    Rebalancer& rebalancer;
    RestoreWitnesses& witnesses;
    PowerCutWatch& power_cuts;
    const SpareRoom& spare_room;
    // Lets the chunk procedures that wait for this server continue.
    std::function<void(ServerId)> resume_procedures;
  };

  explicit ServerMembership(Deps deps) : deps_(std::move(deps)) {}

  void OnRegister(const std::shared_ptr<ServerChannel>& channel, const proto::Register& request);
  void OnLoading(const std::shared_ptr<ServerChannel>& channel, const proto::Loading& notice);
  void OnHeartbeat(ServerInfo& server, const proto::Heartbeat& heartbeat);
  // The stream has ended.
  void Closed(const std::shared_ptr<ServerChannel>& channel, const std::string& reason);
  // Closes its stream and fails its commands. Does nothing if it is down already.
  void Down(ServerInfo& server, const std::string& reason);

 private:
  // Tells a server that has just registered where the others take relayed writes, and them where it does.
  void IntroducePeers(const ServerInfo& server);

  const Deps deps_;
};

}  // namespace cairn::master
