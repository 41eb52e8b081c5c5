// The repair loop: finds chunks that are not what their policy asks for, and runs the plans of
// repair_planner.h within limits.
//
// A chunk is looked at when something about it changed (sealed with laggards, a replica differs, a server
// went down or reported), and by a slow scan over everything, so that nothing that was missed stays missed.
//
//   RepairScanner, LastCopySearch -> ChunkAssessor -> RepairQueue, RepairBacklog -> RepairSteps, RepairWriters
//   which chunk                      what it needs    when                          doing it
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "common/replication/types.h"
#include "master/repair/drain_paces.h"
#include "master/repair/last_copy_search.h"
#include "master/repair/outage_hold.h"
#include "master/repair/repair_backlog.h"
#include "master/repair/repair_scanner.h"
#include "master/repair/repair_steps.h"
#include "master/repair/repair_writers.h"
#include "master/repair/scan_schedule.h"
#include "master/runtime/slices.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class PowerLossRecovery;
class Recoveries;

class RepairManager {
 public:
  using Counters = RepairCounters;

  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    const MetaReader& meta;
    const ServerRegistry& servers;
    Commander& commander;
    ChunkEvidence& evidence;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
    Recoveries& recoveries;
    PowerLossRecovery& power_loss;
    ReplicaAudit& audit;
    const Stripes& stripes;
  };

  RepairManager(const Deps& deps, const ChunkAssessor::Deps& assessor, const RepairSteps::Deps& steps, const RepairWriters::Deps& writers);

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
  // The same for what the policy of this directory governs.
  void ScanBelow(InodeId top) { scanner_.ScanBelow(top); }
  bool scanning_below() const { return scanner_.scanning_below(); }
  // The next routine scan comes a minute after the last, however large the cluster is.
  void ScanSoon() { scans_.Hasten(); }
  void Tick();
  // A sync of this chunk ended (of a configuration procedure, too).
  void CountTransfer(ChunkId chunk, ServerId server, const CommandOutcome& outcome) { steps_.CountTransfer(chunk, server, outcome); }

  // A chunk was sealed. One that waits for its writer is taken in hand before the writer opens it again.
  void OnSealed(ChunkId chunk);
  bool Lowering(ChunkId chunk) const { return writers_.Lowering(chunk); }

  using MoveOptions = RepairSteps::MoveOptions;
  using MoveStart = RepairSteps::MoveStart;
  // Moves one copy of a healthy sealed chunk, copy first (rebalancing). `done` is called once, later, when kStarted.
  MoveStart Move(ChunkId chunk, ServerId from, ServerId to, const std::string& reason,
                 const MoveOptions& options, std::function<void(bool)> done) {
    return steps_.Move(chunk, from, to, reason, options, std::move(done));
  }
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
  CopySpeed copy_speed() const { return steps_.copy_speed(); }
  std::vector<proto::CopyFlow> Flows() const { return steps_.Flows(); }
  // In id order, the chunks that may be lost; fewer than `limit` only at the end. That is every chunk until the term's first scan and
  // those of the servers that are down have ended.
  std::vector<ChunkId> PossibleLosses(ChunkId after, size_t limit) const;

  // The writer of an open chunk asks for members back that it had left out (ChunkTroubleOp): the configuration procedure takes
  // them in while it goes on. `expected`: how many members may be at the base soon; the writer waits, so only for a moment for more than
  // W. Ok: it has begun, and `done` is called once, later. Otherwise nothing was changed.
  Status TakeBack(ChunkId chunk, uint32_t expected, const std::vector<ServerId>& back, std::function<void(const Status&)> done) {
    return writers_.TakeBack(chunk, expected, back, std::move(done));
  }

  bool Busy(ChunkId chunk) const { return steps_.busy().Contains(chunk); }
  Counters counters() const;
  // What is known of the members, for plans and for people.
  ChunkFacts FactsOf(ChunkId chunk, const proto::ChunkRecord& record) const { return assessor_.FactsOf(chunk, record); }
  RepairPlan PlanOf(ChunkId chunk, const proto::ChunkRecord& record) const { return assessor_.PlanOf(chunk, record); }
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
  Status EnoughToWrite(ChunkId chunk, const proto::ChunkRecord& record, const RollCall* roll) const {
    return writers_.EnoughToWrite(chunk, record, roll);
  }

  // A chunk that the file's writer gave up is being copied: a write lease given out now would open it again, and a file that is written
  // all the time would never be whole. This keeps off write leases only, and never while the copy waits for a slot. HoldInodeOp
  // (repair_steps.cc) keeps everybody off, for a shorter time.
  bool Reserved(InodeId inode) const { return steps_.Reserved(inode); }

 private:
  using Waiter = RepairSteps::Waiter;

  // A little of everything that is to be looked at; false when nothing is left.
  bool LookOn();
  // Takes back some chunks that the queue has dropped; false when none is left, or there is no room yet.
  bool RefillQueue();
  // An overloaded master lets this chunk wait, and with it all less urgent ones.
  bool IsShed(ChunkId chunk) const;
  void Pump();
  void PumpAt(int64_t when_ns);
  void Evaluate(ChunkId chunk, bool may_start);
  // As Schedule, within the limits of the drain that asks for it.
  void ScheduleMove(const ChunkFacts& facts, const proto::ChunkRecord& record, RepairPlan plan,
                    bool may_start);
  // Starts the plan, or queues the chunk.
  void Schedule(ChunkId chunk, const proto::ChunkRecord& record, const RepairPlan& plan, uint32_t rank, bool may_start);
  bool ResumeProcedure(ChunkId chunk, const proto::ChunkRecord& record);

  const Deps deps_;
  RepairBacklog backlog_;
  RepairQueue queue_;
  RepairStats stats_;
  RepairAttempts attempts_;
  CopyPeers peers_;
  DrainPaces paces_{deps_.time, deps_.servers};
  ChunkAssessor assessor_;
  RepairSteps steps_;
  RepairWriters writers_;
  RepairScanner scanner_;
  LastCopySearch search_;
  ScanSchedule scans_;
  OutageHold hold_;
  bool pumping_ = false;
  bool pump_armed_ = false;
  Slices looking_on_;
  Slices searching_;
};

}  // namespace cairn::master
