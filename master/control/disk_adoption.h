// Disks that a chunkserver takes over from another one (docs/design/replication.md).
//
// No record of a chunk changes with the disk. The comparison of the new server's replicas finds copies
// outside their configurations, and repair makes those members (master/repair/spare_planner.h). This class
// keeps the rosters, and keeps the two in step: the comparison must not find more spares than the master can
// remember, and repair must not copy what the comparison has yet to find.
//
// Thread-safety: core thread only.
#pragma once

#include <deque>
#include <map>

#include "common/replication/types.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

class ChunkEvidence;
class CommitPipeline;
class EventLog;
class IdAllocator;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class ServerKeeper;
struct CoreOptions;

class DiskAdoption {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    CommitPipeline& pipeline;
    IdAllocator& ids;
    EventLog& events;
    ServerRegistry& servers;
    ChunkEvidence& evidence;
    const ReplicaAudit& audit;
    RepairManager& repair;
    ServerKeeper& keeper;
  };

  explicit DiskAdoption(const Deps& deps) : deps_(deps) {}

  // After the server's own roster was brought up to date.
  void OnRegistered(const ServerInfo& server);
  void OnHeartbeat(const ServerInfo& server);
  // Tells repair of a copy, on any server, that the record does not list.
  void OnCopyOutside(ServerId server, const replication::ReplicaInfo& info, const proto::ChunkRecord& record);
  // The comparison of this server has to wait for repair.
  bool Congested(ServerId server);

 private:
  struct Spare {
    ChunkId stored;
    int64_t found_ns;
  };

  void TakeFromOthers(ServerId server, const proto::DiskInfo& disk);
  void HoldCopies(const ServerInfo& server) const;
  size_t CountWaiting(ServerId server);

  const Deps deps_;
  // Of each server whose adopted disks are being compared: the spares that repair is about to use.
  std::map<ServerId, std::deque<Spare>> waiting_;
};

}  // namespace cairn::master
