// What the classes of this folder use of the rest of the master.
//
// Thread-safety: core thread only.
#pragma once

#include "master/quota/writer_wait.h"
#include "master/requests/inode_waits.h"
#include "master/requests/request_op.h"

namespace cairn::master {

class Commander;
class DeleteAhead;
class Deletes;
class EventLog;
class ForgottenWrites;
class IdAllocator;
class LeaseBroker;
class Reconfigurations;
class ServerRegistry;
class SpaceGuard;
class Timers;
class VolumeGate;
struct TermIdentity;

struct SnapshotDeps {
  const CoreOptions& options;
  const TermIdentity& identity;
  const RoundClock& time;
  Timers& timers;
  Scheduler& scheduler;
  CommitPipeline& pipeline;
  const MetaReader& meta;  // the live state, with real inode ids
  IdAllocator& ids;
  SpaceGuard& space;
  EventLog& events;
  ServerRegistry& servers;
  Commander& commander;
  SessionRegistry& sessions;
  LeaseTable& leases;
  LeaseBroker& broker;
  VolumeGate& gate;
  ForgottenWrites& forgotten;
  Reconfigurations& reconfigurations;
  Deletes& deletes;
  Recoveries& recoveries;
  DeleteAhead& delete_ahead;
  const QuotaDeps& quota;
  const RequestOp::Deps& base;
  const InodeWaits::Deps& waits;
};

}  // namespace cairn::master
