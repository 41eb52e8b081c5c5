// Prepares the chunks that one request opens for writing: places new ones, and checks that enough members of
// existing ones answer.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>

#include "master/placement/placement.h"
#include "master/requests/wait_limit.h"
#include "master/runtime/operation.h"
#include "master/servers/roll_call.h"
#include "master/state/state_machine.h"

namespace cairn::master {

class ChunkForks;
class ChunkPlacer;
class Commander;
class EarlyPurge;
class IdAllocator;
class MetaReader;
class RefusalLog;
class RepairManager;
class RoundClock;
class Scheduler;
class SeedSequence;
class ServerRegistry;
struct CoreOptions;

class ChunkOpener {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    SeedSequence& seeds;
    Scheduler& scheduler;
    const MetaReader& meta;
    IdAllocator& ids;
    const ServerRegistry& servers;
    Commander& commander;
    RepairManager& repair;
    RefusalLog& refusals;
    ChunkForks& forks;
    ChunkPlacer& placer;
    const EarlyPurge& purge;
  };

  ChunkOpener(const Deps& deps, const Operation& operation, const proto::Request& request, WaitLimit& limit)
      : deps_(deps), operation_(operation), request_(request), limit_(limit) {}

  // Places the chunks that the preview asked for; `parent` stands for an inode that does not exist yet.
  // kNoQuorum also if a chunk that it opens has too few members that answer.
  Status AddPlacements(const Effects& effects, InodeId parent, proto::LogCommand* command);
  // Asks the chunk's members whether they are there; their answers wake the request. True while answers that
  // would let it be opened are missing.
  bool CallRoll(ChunkId chunk);
  // After placement failed: whether to keep waiting, as servers may be restarting, or room is being freed.
  bool WaitsForServers(const Status& placement);
  // After kBusy because a replica set is changing: whether to keep waiting. At the limit, sets *failure if
  // the client has its own timeout, so that it retries.
  bool WaitsForProcedure(const proto::Reply& reply, Status* failure);
  // Has a frozen chunk forked. Ok: the request waits, and is woken.
  Status AwaitFork(const InodeChunk& slot);

 private:
  const Deps& deps_;
  const Operation& operation_;
  const proto::Request& request_;
  WaitLimit& limit_;
  int64_t busy_since_ns_ = 0;
  int64_t unplaced_since_ns_ = 0;
  ServerSet allowed_;  // for the placement that failed last
  RollCall roll_;
};

}  // namespace cairn::master
