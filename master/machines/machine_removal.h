// Takes machines out of the cluster: Check, then Begin, and for a master's machine Finish once it has left
// etcd.
//
// Thread-safety: core thread only.
#pragma once

#include <string>
#include <vector>

#include "master/machines/machine_registry.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class EventLog;
class Identities;
class JoinTokens;
class MetaReader;
class ServerRegistry;
struct ServerInfo;

using MachineWarnings = google::protobuf::RepeatedPtrField<std::string>;

// Its chunkservers that were not removed.
std::vector<const ServerInfo*> ServersOnMachine(const ServerRegistry& servers,
                                                const proto::MachineRecord& machine);

class MachineRemoval {
 public:
  struct Deps {
    const MetaReader& meta;
    EventLog& events;
    Identities& identities;
    JoinTokens& tokens;
    const ServerRegistry& servers;
    MachineRegistry& machines;
  };

  explicit MachineRemoval(const Deps& deps) : deps_(deps) {}

  // `force` skips CheckServers.
  Status Check(const proto::MachineRecord& machine, const proto::MasterGroupStatus& group, bool force) const;
  // Refuses to cut off a running chunkserver that holds replicas.
  Status CheckServers(const proto::MachineRecord& machine) const;
  // What is left for the administrator to do. The disks of `returning_servers` are on the replacement.
  void AddAdvice(const proto::MachineRecord& machine, MachineWarnings* warnings,
                 const google::protobuf::RepeatedField<uint32_t>& returning_servers = {}) const;

  // Each does nothing to a machine that is past its step.
  void Begin(const std::string& id, const proto::MasterGroupStatus& group, const std::string& by);
  void Finish(const std::string& id, const proto::MasterGroupStatus& group, const std::string& by);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
