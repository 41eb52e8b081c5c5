// What each class of this folder uses of the rest of the master. `meta` is always the live state, with real
// inode ids.
//
// Thread-safety: core thread only.
#pragma once

#include "master/quota/writer_wait.h"
#include "master/requests/inode_waits.h"
#include "master/requests/request_op.h"

namespace cairn::master {

class Commander;
class EventLog;
class ForgottenWrites;
class IdAllocator;
class LeaseBroker;
class PowerCutWatch;
class Reconfigurations;
class ServerRegistry;
class SpaceGuard;
class Timers;
class VolumeGate;

// For operations and schedules: the catalog and the volumes' gates, without leases or chunkservers.
struct SnapshotDeps {
  const RoundClock& time;
  Scheduler& scheduler;
  CommitPipeline& pipeline;
  const MetaReader& meta;
  SpaceGuard& space;
  EventLog& events;
  SessionRegistry& sessions;
  VolumeGate& gate;
};

struct DataSyncDeps {
  const CoreOptions& options;
  const RoundClock& time;
  Scheduler& scheduler;
  const MetaReader& meta;
  ServerRegistry& servers;
  Commander& commander;
};

struct SnapshotRemoverDeps {
  const RoundClock& time;
  Timers& timers;
  CommitPipeline& pipeline;
  const MetaReader& meta;
  SessionRegistry& sessions;
  LeaseTable& leases;
  LeaseBroker& broker;
  VolumeGate& gate;
};

struct StagingDeps {
  const RoundClock& time;
  Timers& timers;
  Scheduler& scheduler;
  CommitPipeline& pipeline;
  const MetaReader& meta;
  IdAllocator& ids;
  EventLog& events;
  SessionRegistry& sessions;
  VolumeGate& gate;
};

// What taking a snapshot needs besides SnapshotDeps, to pause writers and sync their data.
struct TakeDeps {
  const CoreOptions& options;
  IdAllocator& ids;
  LeaseTable& leases;
  LeaseBroker& broker;
  ForgottenWrites& forgotten;
  Recoveries& recoveries;
  DataSyncDeps sync;
  const PowerCutWatch& power_cuts;
};

// What cloning a file needs besides SnapshotDeps.
struct CloneDeps {
  IdAllocator& ids;
  LeaseBroker& broker;
  ForgottenWrites& forgotten;
  Reconfigurations& reconfigurations;
  const QuotaDeps& quota;
  const InodeWaits::Deps& waits;
};

// For asking chunkservers which blocks chunks share.
struct SharingDeps {
  const CoreOptions& options;
  const RoundClock& time;
  Timers& timers;
  ServerRegistry& servers;
  Commander& commander;
};

}  // namespace cairn::master
