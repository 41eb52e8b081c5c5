// Gives a file its own copy of a frozen chunk, before the holder of its write lease changes the chunk:
//
//   1. A new chunk is recorded in the deleting queue, and its erasure is held back.
//   2. Each carrier of the frozen chunk copies its replica to the new id, durably. Large ones share their
//   blocks.
//   3. With W copies, the file's slot switches to the new chunk. Otherwise the erasure goes ahead, and
//      if disks were full, it begins again with other servers.
//   4. When the switch is durable, the waiting requests continue. No client could replay it.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>

#include "common/ids.h"
#include "common/status.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class Warmer;
class ChunkHistory;
class Commander;
class CommitPipeline;
class Erasure;
class IdAllocator;
class LeaseBroker;
class MemberChooser;
class Reconfigurations;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class Scheduler;
class ServerRegistry;
class SessionSender;
class Timers;
struct CommandOutcome;
struct CoreOptions;

class ChunkForks {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    IdAllocator& ids;
    const ServerRegistry& servers;
    Commander& commander;
    SessionSender& to_sessions;
    LeaseBroker& broker;
    ChunkHistory& history;
    Reconfigurations& reconfigurations;
    Erasure& erasure;
    ReplicaAudit& audit;
    RepairManager& repair;
    MemberChooser& chooser;
    Warmer& warmer;
  };

  explicit ChunkForks(const Deps& deps) : deps_(deps) {}

  // Starts or joins the fork of the chunk at `index`, or first its warming. Ok: the request will be woken,
  // and looks at the file again. kNoQuorum: it failed a moment ago, but may work later. kNoSpace: too few
  // servers have room.
  Status Await(InodeId inode, uint64_t index, const Operation& request);

 private:
  struct Fork;
  using ForkPtr = std::shared_ptr<Fork>;

  Status Start(const ForkPtr& fork);
  Status Log(const Fork& fork);
  void OnAnswer(const ForkPtr& fork, ServerId server, const CommandOutcome& outcome);
  void Finish(const ForkPtr& fork);
  bool StartElsewhere(const Fork& failed);
  void Forget(const ForkPtr& fork);
  void ArmWatch();
  // Tells writers that their forks advance, and ends those that do not.
  void Watch();

  const Deps deps_;
  std::map<std::pair<InodeId, uint64_t>, ForkPtr> forks_;
  bool watching_ = false;
};

}  // namespace cairn::master
