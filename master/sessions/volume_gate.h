// Holds back the requests on a volume while a snapshot is taken or restored. Volumes are named by id; 0 is
// the root volume. Requests on snapshots always pass.
//
//   taking:     BarWriters -> (recall, commit) -> AdmitWriters
//   restoring:  Close until it returns true -> (change the volume) -> Open
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "master/runtime/inode_queue.h"
#include "master/sessions/lease_table.h"

namespace cairn::master {

class LeaseBroker;
class MetaReader;
class RoundClock;
class Scheduler;
class SessionRegistry;
class SessionSender;

class VolumeGate {
 public:
  struct Deps {
    const RoundClock& time;
    Scheduler& scheduler;
    const MetaReader& meta;
    SessionRegistry& sessions;
    LeaseTable& leases;
    SessionSender& to_sessions;
    LeaseBroker& broker;
    std::function<std::vector<InodeId>()> recovering;  // the files of vanished writers
  };

  explicit VolumeGate(Deps deps) : deps_(std::move(deps)) {}

  // No write lease is granted in between.
  void BarWriters(uint64_t volume);
  void AdmitWriters(uint64_t volume);

  // Stops granting leases and recalls all, the caller's too. True once they are back and the files of
  // vanished writers are recovered: from then on all requests wait. Otherwise `operation` is woken to call
  // again.
  bool Close(uint64_t volume, OperationId operation);
  // At the start of a term, for a volume that the last term had closed.
  void KeepClosed(uint64_t volume);
  // Also gives up a Close that has not succeeded.
  void Open(uint64_t volume);
  // From the first Close until Open.
  bool IsClosing(uint64_t volume) const;
  // What Close waits for, for people.
  std::string Obstacle(uint64_t volume) const;

  bool all_open() const { return volumes_.empty(); }
  // Whether a request on `inode` that would gain the lease `gains` must wait.
  bool Holds(InodeId inode, LeaseMode gains) const;
  // The opposite of Holds; a held operation is woken when that may have changed.
  bool Admit(InodeId inode, LeaseMode gains, OperationId operation);
  // Tells the sessions of held requests to keep waiting.
  void Tick();

  // The volume's files with a write lease on record, also those of vanished writers.
  std::vector<InodeId> WrittenFiles(uint64_t volume) const;
  // Who keeps this file from being idle, for people.
  std::string DescribeHolder(InodeId inode) const;

 private:
  enum class Stage : uint8_t { kOpen, kWanted, kRecalling, kClosed };
  struct Volume {
    bool writers_barred = false;
    Stage stage = Stage::kOpen;
    std::vector<SessionId> unvisited;  // whose read leases Close has still to list
    std::vector<InodeId> unchecked;    // listed, of any volume
    std::vector<InodeId> recalled;
    OperationId closer = 0;
    int64_t wake_ns = 0;
  };

  bool IsIn(uint64_t volume, InodeId inode) const;
  void RecallSome(uint64_t volume, Volume& state);
  void WakeHeld();

  const Deps deps_;
  std::map<uint64_t, Volume> volumes_;  // only those that hold something back
  std::set<OperationId> held_;
};

}  // namespace cairn::master
