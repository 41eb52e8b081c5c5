// Compares what chunkservers hold with the records, for `cairn fsck` and the replica patrol.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class Commander;
class IdAllocator;
class MetaReader;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;
class Timers;
struct CoreOptions;

class ReplicaChecker {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    const MetaReader& meta;
    const IdAllocator& ids;
    const ServerRegistry& servers;
    Commander& commander;
    ReplicaAudit& audit;
  };

  explicit ReplicaChecker(const Deps& deps) : deps_(deps) {}

  // Lists one page of the replicas that differ from the metadata. Changes nothing itself; what it finds is
  // repaired like anything that a chunkserver reports.
  void CheckReplicas(const proto::FsckReplicasRequest& request,
                     std::function<void(proto::FsckReplicasResponse)> done);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
