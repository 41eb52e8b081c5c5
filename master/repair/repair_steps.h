// Carries out plans: owns the copy slots and the running repairs, from taking their places to giving them
// back.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/chunk_set.h"
#include "master/repair/chunk_assessor.h"
#include "master/repair/copy_speed.h"
#include "master/repair/repair_stats.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class ChunkEvidence;
class ChunkHistory;
class Commander;
class Deletes;
class ForgottenWrites;
class IdAllocator;
class MetaReader;
class Reconfigurations;
class ReplicaAudit;
class RoundClock;
class Scheduler;
class ServerRegistry;
class SpareRoom;
class Stripes;
class Timers;
struct CommandOutcome;
struct CoreOptions;

class RepairSteps {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    const MetaReader& meta;
    IdAllocator& ids;
    const ServerRegistry& servers;
    Commander& commander;
    ChunkHistory& history;
    ChunkEvidence& evidence;
    const ForgottenWrites& forgotten;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
    ReplicaAudit& audit;
    const Stripes& stripes;
    SpareRoom& room;
  };
  // The other parts of the repair loop.
  struct Loop {
    ChunkAssessor& assessor;
    RepairAttempts& attempts;
    CopyPeers& peers;
    RepairQueue& queue;
    RepairStats& stats;
    std::function<void(ChunkId)> look;
    // Slots are free: give them out now, or with the others of this round.
    std::function<void()> pump;
    std::function<void()> pump_soon;
  };
  struct MoveOptions {
    // The rate for copying a large chunk, unless that would take minutes; 0: its chunkservers pace it.
    uint64_t bytes_per_second = 0;
    double small_share = 1;  // of the target's slots, which small chunks may fill
    bool present = false;    // the target has a copy already, so it needs no room
    Stamp same_bytes = {};   // as in SyncCommand
  };
  enum class MoveStart : uint8_t { kStarted, kNotNow, kNoPlace };
  enum class Waiter : uint8_t {
    kNobody,
    kLoweredWriter,  // gave the chunk up for this, and would open it again at once
    kBlockedWriter,  // see RepairManager::AdmitWriter
  };

  RepairSteps(const Deps& deps, Loop loop);

  void Tick();
  // False if it cannot start now.
  bool Execute(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan,
               Waiter waiter = Waiter::kNobody);
  // While a recovery waits for members, copies the best that is left. True if a copy was started.
  bool Preserve(ChunkId chunk, const proto::ChunkRecord& record);
  // These three are described in RepairManager.
  MoveStart Move(ChunkId chunk, ServerId from, ServerId to, const std::string& reason,
                 const MoveOptions& options, std::function<void(bool)> done);
  void CountTransfer(ChunkId chunk, ServerId server, const CommandOutcome& outcome);
  bool Reserved(InodeId inode) const;
  // Has the queue pass the chunk over until the servers of its plan have a slot.
  void Park(ChunkId chunk, const RepairPlan& plan, uint64_t length);
  // Gives up a paced copy of the chunk, because a writer waits for it.
  void AbandonPacedCopy(ChunkId chunk);

  // No other repair of the chunk starts between these two.
  void Claim(ChunkId chunk);
  void Release(ChunkId chunk);
  const ChunkSet& busy() const { return busy_; }
  // Something else is under way with the chunk or its file.
  bool InUse(ChunkId chunk, InodeId inode);

  const RepairLimits& limits() const { return limits_; }
  uint32_t MaxRepairs() const;
  bool MayKeepWriterWaiting() const { return awaited_ < MaxRepairs(); }
  uint32_t running() const { return limits_.running() + hung_limits_.running() + awaited_; }
  CopySpeed copy_speed() const;
  // The largest groups of the copies that are under way.
  std::vector<proto::CopyFlow> Flows() const;
  // What a large chunk's copy gets of a job's rate. 0: no limit.
  static uint64_t RateOfCopy(uint64_t job_bytes_per_second, uint64_t length);

 private:
  struct Places {
    std::vector<ServerId> servers;
    uint32_t weight = 0;
    uint64_t hold = 0;               // operation that keeps the writer from opening the chunk again; 0: none
    RepairLimits* limits = nullptr;  // whose slots it takes; none if a writer waits for it
  };
  struct RunningCopy {
    uint64_t call = 0;  // of the commander
    uint64_t bytes = 0;
    Places places;
    bool rate_limited = false;  // by its plan, so it says nothing about the disks
    std::string_view kind;      // as in CopyFlow
  };

  void SetLimits();
  void MeasureCopies();
  void AbandonHungCopies();
  void OnCopied(ChunkId chunk, Stamp stamp, const RepairPlan& plan, const Places& places,
                const CommandOutcome& outcome);
  void SyncMember(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan,
                  const Places& places);
  void Replace(ChunkId chunk, const RepairPlan& plan, const Places& places);
  Places PlacesFor(const RepairPlan& plan, uint64_t length) const;
  void Finish(ChunkId chunk, const Places& places, bool ok, bool overtaken = false);

  const Deps deps_;
  const Loop loop_;
  RepairLimits limits_;
  RepairLimits hung_limits_{1, 1};  // for repairs that cannot do without a hung server
  uint32_t awaited_ = 0;            // running repairs for which a writer waits
  std::map<ChunkId, RunningCopy> copies_;
  ChunkSet busy_;
  std::unordered_map<ChunkId, std::function<void(bool)>> move_done_;
  std::unordered_map<InodeId, int64_t> reserved_until_;
  CopySpeedMeter speed_;
};

}  // namespace cairn::master
