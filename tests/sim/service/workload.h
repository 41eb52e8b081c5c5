// A kind of application. Threads of all clients run its steps at once through client/client.h, and it checks
// what they are told.
//
// Thread-safety: simulated threads. Its state changes during every call to a client.
#pragma once

#include <string>

#include "client/client.h"
#include "tests/sim/os/kernel.h"
#include "tests/sim/service/timeline.h"

namespace cairn::sim::service {

// The client that a thread uses.
struct App {
  std::string name() const { return NodeName(process.node); }

  client::Client& client;
  const Process& process;
  client::Caller caller;
  bool queues = false;  // it has write_behind
};

// The part of an inode number that snapshots keep. It tells the files of one directory apart.
inline uint64_t FileNumber(InodeId inode) { return inode.value() & UINT32_MAX; }

// A directory with a set of workloads.
struct Site {
  // Counts a case, and returns whether it has no excuse.
  bool Judge(Checked checked, Excuse excuse = Excuse::kNone) const {
    return world.cases.Judge(checked, rolled_back ? Excuse::kRolledBack : excuse);
  }
  // Fails the run unless `broken` is empty, or the site is rolled back.
  void Require(const std::string& subject, const std::string& broken) const;
  // Traces the outcome of a call, and returns whether it succeeded.
  bool Note(const App& app, const std::string& call, const Status& status) const;
  void Pause(int64_t most_ms) const { kernel.threads().Sleep(world.Between(0, most_ms)); }

  Kernel& kernel;
  World& world;
  Timeline& timeline;
  std::string name;
  InodeId directory;
  bool errors_allowed = true;  // otherwise calls may fail only as they would on a local file system
  bool rolled_back = false;    // by a restore of the metadata: nothing is promised of its files any more
};

class Workload {
 public:
  virtual ~Workload() = default;

  // Before the faults.
  virtual Status Prepare(const App&) { return Status::Ok(); }
  virtual void Step(const App& app) = 0;
  // After the faults: reads everything.
  virtual Status Verify(const App& app) = 0;
};

}  // namespace cairn::sim::service
