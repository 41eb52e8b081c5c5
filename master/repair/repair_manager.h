// The repair loop: finds chunks that are not what their policy asks for, and runs the plans of
// repair_planner.h within limits.
//
// A chunk is looked at when something about it changed (sealed with laggards, a replica differs, a server
// went down or reported), and by a slow scan over everything, so that nothing that was missed stays missed.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>

#include "common/ids.h"
#include "common/replication/types.h"
#include "master/repair/copy_peers.h"
#include "master/repair/copy_speed.h"
#include "master/repair/outage_hold.h"
#include "master/repair/repair_planner.h"
#include "master/repair/repair_scanner.h"
#include "master/repair/repair_stats.h"
#include "master/repair/scan_schedule.h"
#include "master/repair/target_backoff.h"
#include "master/runtime/slices.h"
#include "master/servers/roll_call.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class ChunkEvidence;
class ChunkHistory;
class Commander;
class Deletes;
class ForgottenWrites;
class IdAllocator;
class LeaseBroker;
class LeaseTable;
class MemberChooser;
class MetaReader;
class PowerLossRecovery;
class Reconfigurations;
class Recoveries;
class ReplicaAudit;
class RoundClock;
class Scheduler;
class ServerRegistry;
class SpareRoom;
class Stripes;
class Timers;
struct CommandOutcome;
struct CoreOptions;

class RepairManager {
 public:
  using Counters = RepairCounters;

  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    const MetaReader& meta;
    IdAllocator& ids;
    const ServerRegistry& servers;
    Commander& commander;
    LeaseTable& leases;
    LeaseBroker& broker;
    ChunkHistory& history;
    ChunkEvidence& evidence;
    MemberChooser& chooser;
    const ForgottenWrites& forgotten;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
    Recoveries& recoveries;
    PowerLossRecovery& power_loss;
    ReplicaAudit& audit;
    const Stripes& stripes;
    SpareRoom& room;
  };

  explicit RepairManager(const Deps& deps);

  // Something about the chunk changed: evaluate it soon.
  void Look(ChunkId chunk) { scanner_.Look(chunk); }
  // The chunk is gone.
  void Forget(ChunkId chunk);
  void OnServerUp();
  void OnServerDown(ServerId server);
  void OnServerReported(ServerId server);
  // A writer left it out because it could not keep up. While that is so nobody has to wait for a copy that goes there: it takes as long
  // as what the writer did not wait for.
  void OnTooSlow(ServerId server) { peers_.OnTooSlow(server); }
  // Everything is looked at again from the start.
  void StartScan();
  // The next routine scan comes a minute after the last, however large the cluster is.
  void ScanSoon() { scans_.Hasten(); }
  void Tick();
  // A sync of this chunk ended (of a configuration procedure, too).
  void CountTransfer(ChunkId chunk, ServerId server, const CommandOutcome& outcome);

  // A chunk was sealed. One that waits for its writer is taken in hand before the writer opens it again.
  void OnSealed(ChunkId chunk);
  bool Lowering(ChunkId chunk) const { return lower_since_.contains(chunk); }

  struct MovePace {
    uint64_t bytes_per_second = 0;  // of a large chunk, unless it would take minutes then; 0: its chunkservers pace it
    double small_share = 1;         // of the target's slots, which small chunks may fill
  };
  // Moves one copy of a healthy sealed chunk, copy first (rebalancing). `done` is called once, later, when kStarted.
  enum class MoveStart : uint8_t { kStarted, kNotNow, kNoPlace };
  MoveStart Move(ChunkId chunk, ServerId from, ServerId to, const std::string& reason, const MovePace& pace,
                 std::function<void(bool)> done);
  // To the members whose disks differ.
  void TellClasses(ChunkId chunk, const proto::ChunkRecord& record);
  // The server has no room for this copy on a disk of its class. It moves to one that has.
  void OnStranded(ServerId server, ChunkId stored);
  // Queues the chunks after this one whose procedure an earlier term left unfinished, a page at a time.
  void ResumeInterrupted(ChunkId after);
  bool settled() const { return hold_.over(); }
  // Chunks are being looked at: the counters may still grow.
  bool scanning() const { return scanner_.scanning() || comparing(); }
  // Some replicas count as current only because the records say so.
  bool comparing() const;
  uint64_t ChunksToScan() const { return scanner_.ChunksLeft(); }
  // Evaluates some of the chunks that changed, out of turn. True if the counters now include all of them.
  bool CountChanges();
  CopySpeed copy_speed() const;

  // The writer of an open chunk asks for members back that it had left out (ChunkTroubleOp): the configuration procedure takes
  // them in while it goes on. `expected`: how many members may be at the base soon; the writer waits, so only for a moment for more than
  // W. Ok: it has begun, and `done` is called once, later. Otherwise nothing was changed.
  Status TakeBack(ChunkId chunk, uint32_t expected, const std::vector<ServerId>& back, std::function<void(const Status&)> done);

  bool Busy(ChunkId chunk) const { return busy_.contains(chunk); }
  Counters counters() const;
  // What is known of the members, for plans and for people.
  ChunkFacts FactsOf(ChunkId chunk, const proto::ChunkRecord& record) const;
  RepairPlan PlanOf(ChunkId chunk, const proto::ChunkRecord& record) const { return PlanOf(FactsOf(chunk, record)); }
  // "in 12.3 s: cs3 is down ...", or empty when nothing is planned.
  std::string NextAttempt(ChunkId chunk);

  // A server that is no member reported a copy.
  void OnCopyOutside(ServerId server, const replication::ReplicaInfo& info, const proto::ChunkRecord& record);
  // The last copy failed because some block was bad in every source.
  bool HealingFailed(ChunkId chunk) const;

  // Whether a sealed chunk may be opened for writing. With too few members a write could only fail, and would leave the last copies in a
  // state that nobody can prove current. Then the answer is kNoQuorum, and the chunk's repair starts at once.
  Status AdmitWriter(ChunkId chunk, const RollCall& roll);
  // Starts the next step of its repair out of turn.
  void RepairForWriter(ChunkId chunk, const proto::ChunkRecord& record);
  // The same question without starting a repair. With `roll`, only members that answered it count.
  Status EnoughToWrite(ChunkId chunk, const proto::ChunkRecord& record, const RollCall* roll) const;

  // A chunk that the file's writer gave up is being copied: a write lease given out now would open it again, and a file that is written
  // all the time would never be whole. This keeps off write leases only, and never while the copy waits for a slot. HoldInodeOp
  // (repair_steps.cc) keeps everybody off, for a shorter time.
  bool Reserved(InodeId inode) const;

 private:
  static constexpr int64_t kRetryBaseNanos = kNanosPerSecond;
  static constexpr int64_t kElsewhereNanos = 100 * kNanosPerMilli;

  struct Places {
    std::vector<ServerId> servers;
    uint32_t weight = 0;
    uint64_t hold = 0;  // operation that keeps the writer from opening the chunk again; 0: none
    RepairLimits* limits = nullptr;  // whose slots it takes; none if a writer waits for it
  };
  struct RunningCopy {
    uint64_t call = 0;  // of the commander
    uint64_t bytes = 0;
    Places places;
    bool rate_limited = false;  // by its plan, so it says nothing about the disks
  };
  enum class Waiter : uint8_t {
    kNobody,
    kLoweredWriter,  // gave the chunk up for this, and would open it again at once
    kBlockedWriter,  // see AdmitWriter
  };

  RepairPlan PlanOf(const ChunkFacts& facts) const;
  // A little of everything that is to be looked at; false when nothing is left.
  bool LookOn();
  // Takes back some chunks that the queue has dropped; false when none is left, or there is no room yet.
  bool RefillQueue();
  void SetLimits();
  void MeasureCopies();
  // An overloaded master lets this chunk wait, and with it all less urgent ones.
  bool IsShed(ChunkId chunk) const;
  // How long a chunk waits for something that nobody will tell of: longer when many do.
  uint32_t MaxRepairs() const;
  int64_t WaitNanos(int64_t least_ns) const;
  void Pump();
  void Evaluate(ChunkId chunk, bool may_start);
  void PumpAt(int64_t when_ns);
  bool Execute(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan, Waiter waiter = Waiter::kNobody);
  // While a recovery waits for members, copies the best that is left. True if a copy was started.
  bool Preserve(ChunkId chunk, const proto::ChunkRecord& record);
  void AbandonHungCopies();
  void OnCopied(ChunkId chunk, Stamp stamp, const RepairPlan& plan, const Places& places, const CommandOutcome& outcome);
  void SyncMember(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan, const Places& places);
  void Replace(ChunkId chunk, const RepairPlan& plan, const Places& places);
  Places PlacesFor(const RepairPlan& plan, uint64_t length) const;
  // Something else is under way with the chunk or its file.
  bool InUse(ChunkId chunk, InodeId inode);
  // Whether the chunk can be repaired once its writer gave it up.
  bool WorthLowering(ChunkId chunk, const proto::ChunkRecord& record);
  void LowerWriter(const proto::ChunkRecord& record);
  bool ResumeProcedure(ChunkId chunk, const proto::ChunkRecord& record);
  // Until when a chunk whose last attempt failed is left alone; 0: it is not.
  int64_t PauseOf(ChunkId chunk) const;
  void Finish(ChunkId chunk, const Places& places, bool ok, bool overtaken = false);

  const Deps deps_;
  RepairQueue queue_;
  RepairLimits limits_;
  RepairLimits writers_limits_;  // TakeBack has places of its own: a writer with a copy less does not queue behind a thousand sealed chunks
  RepairLimits hung_limits_{1, 1};  // for repairs that cannot do without a hung server
  uint32_t awaited_ = 0;            // running repairs for which a writer waits
  std::map<ChunkId, RunningCopy> copies_;
  std::map<uint64_t, ServerId> family_targets_;  // of the latest copy, which may not be on record yet; bounded
  CopyPeers peers_;
  RepairScanner scanner_;
  ScanSchedule scans_;
  std::unordered_set<ChunkId> busy_;
  std::unordered_map<ChunkId, std::function<void(bool)>> move_done_;
  struct Attempts {
    uint32_t failed = 0;        // in a row
    int64_t not_before_ns = 0;  // the pause after the last one, which holds even when a writer has the chunk open meanwhile
    bool overtaken = false;  // the last one failed because a writer opened the chunk meanwhile
    bool corrupt = false;    // the last one found a block that no source could give
    ServerId target;         // of the last one, if it was not overtaken
  };
  std::unordered_map<ChunkId, Attempts> attempts_;
  TargetBackoff refusing_;
  std::unordered_map<ChunkId, int64_t> lower_since_;  // open with a dropped member
  std::unordered_map<InodeId, int64_t> reserved_until_;
  RepairStats stats_;
  std::optional<RepairStats::Position> refill_;  // the next chunk for RefillQueue
  CopySpeedMeter speed_;
  bool pumping_ = false;
  bool pump_armed_ = false;
  OutageHold hold_;
  Slices looking_on_;
};

}  // namespace cairn::master
