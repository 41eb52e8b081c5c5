// Compares what chunkservers report with the record of each chunk, and remembers only the differences: which
// listed replica is not what the record says. Agreement costs no memory.
//
//   not recorded, but listed for the server     -> the record was lost (fsck): kept
//   not recorded, id below the allocation limit -> deleted long ago: erased (into quarantine) after the grace period;
//                                                  many of them only when an operator approves
//   being deleted                               -> erased
//   not a member (any more)                     -> surplus: erased when the chunk has all its copies, by complete reports;
//                                                  into quarantine when it is newer than the record;
//                                                  readmitted when its server has returned with it
//                                                  (copy_verdict.h)
//   a tombstone, although referenced            -> taken back
//   accepted above the seal                     -> the record lost its tail: ForgottenWrites has it decided
//   accepted below the seal, corrupt, missing   -> repaired
//   accepted == seal, not listed as carrier     -> recorded as carrier
//
// A fragment is judged like a replica. A copy in the form that the record does not have is that of no member.
// Older chunkservers report every replica. Of the others, only what RangeComparison lists is looked at.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <unordered_set>

#include "common/ids.h"
#include "common/replication/types.h"
#include "common/status.h"
#include "master/recovery/unknown_replicas.h"
#include "master/repair/copy_verdict.h"
#include "master/repair/known_damage.h"
#include "master/repair/range_comparison.h"
#include "master/repair/repair_planner.h"
#include "master/runtime/slices.h"
#include "master/state/chunks/chunk_cursor.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

class FormAdoption;
class ChunkHistory;
class Commander;
class CommitPipeline;
class Deletes;
class Erasure;
class EventLog;
class ForgottenWrites;
class IdAllocator;
class MetaReader;
class MetadataLog;
class Reconfigurations;
class RepairManager;
class RestoreReport;
class RoundClock;
class ServerRegistry;
class SessionRegistry;
class Timers;
struct CommandOutcome;
struct CoreOptions;

struct ReplicaDifference {
  ReplicaCondition condition = ReplicaCondition::kStale;
  std::string detail;
};

class ReplicaAudit {
 public:
  struct Deps {
    const CoreOptions& options;
    const MetadataLog& log;
    const RoundClock& time;
    Timers& timers;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    EventLog& events;
    ServerRegistry& servers;
    Commander& commander;
    const SessionRegistry& sessions;
    RestoreReport& restore_report;
    ChunkHistory& history;
    ForgottenWrites& forgotten;
    const Reconfigurations& reconfigurations;
    Deletes& deletes;
    Erasure& erasure;
    RepairManager& repair;
    FormAdoption& forms;
    std::function<bool(ChunkId)> converting;
    // As in DiskAdoption.
    std::function<void(ServerId, const replication::ReplicaInfo&, const proto::ChunkRecord&)> copy_outside;
    std::function<bool(ServerId)> spares_wait;
    // As Readmissions::Offer.
    std::function<bool(ServerId, const replication::ReplicaInfo&)> readmit;
  };

  explicit ReplicaAudit(const Deps& deps);

  void OnRegistered(ServerId server);
  void OnReport(ServerId server, const proto::ReplicaReport& report);
  void OnDown(ServerId server);
  // Which chunks one of its disks had, only the server knows: it is asked about all of them.
  void OnDiskFailed(ServerId server);
  void OnDamage(ServerId server, const proto::DamageReport& damage);
  // A comparison of the members' content found this one wrong.
  void OnWrongContent(ChunkId chunk, ServerId server, std::string detail);
  // A client could not use this replica.
  void OnTrouble(ChunkId chunk, ServerId server, Epoch epoch, const Status& status);
  // `server` confirmed the seal of this epoch, as its writer says: current, whatever was noted before. But the writer may tell long after
  // the server confirmed, and what it confirmed may be gone: one that registered since the epoch began is asked.
  void OnSealed(ChunkId chunk, ServerId server, Epoch epoch);
  // A live answer of the replica (query): compared like a report. *status not ok and unknown_chunk: it is
  // missing.
  // reported: from a report of all replicas, not an answer of just now.
  void Compare(ServerId server, const replication::ReplicaInfo& info, bool reported = false);
  void Missing(ServerId server, ChunkId stored);
  // Asks the replica itself and compares its answer, if there is one.
  void Query(ChunkId chunk, ServerId server);
  // The same for a listed replica of which no report tells anything: asked until it is answered.
  void Ask(ChunkId chunk, ServerId server);
  // That answer has not come yet.
  bool Unknown(ChunkId chunk, ServerId server) const;
  size_t Unanswered(ServerId server) const { return unknown_.contains(server) ? unknown_.at(server).size() : 0; }
  // It has lost a disk, and which replicas went with that is not known yet.
  bool Unsure(ServerId server) const;
  // Tells the restore report of the file's chunks that most of their members lack, a page at a time.
  void NoteGoneChunksOf(InodeId file, uint64_t first_slot = 0);
  // It may have a copy although it is no member: asked, and the copy is erased once the others are verified.
  void LookForSurplus(ChunkId stored, ServerId server);
  // The same for what a conversion has made or replaced, without asking and without quarantine.
  void Discard(ChunkId stored, ServerId server);
  bool AwaitsErasure(ChunkId stored, ServerId server) const { return postponed_.contains({server, stored}); }
  // Of a chunk that was dropped as never begun: who was not heard may have bytes, which nobody asks for. Where there is only a promise it
  // stays, since it keeps out what the writer may still send.
  void LookForBytes(ChunkId chunk, ServerId server);
  void Tick();
  // A repair, a configuration procedure or a conversion is changing its copies.
  bool InWork(ChunkId chunk) const;

  const ReplicaDifference* Find(ChunkId chunk, ServerId server) const;
  KnownDamage Damage() const;
  void Clear(ChunkId chunk, ServerId server);
  // Records `server` as one more carrier of the seal; carriers known to differ are left out. False when the
  // record changed.
  bool AddCarrier(ChunkId chunk, Stamp stamp, ServerId server);
  void ForgetChunk(ChunkId chunk);
  // What belongs to nothing there, and is erased when that is certain.
  std::unordered_set<ChunkId> ToBeErased(ServerId server) const;
  // Replicas that belong to no file.
  UnknownReplicas& strays() { return strays_; }
  // Its report is complete, and everything that it left out was asked for.
  bool Audited(ServerId server) const;
  // Servers are in use whose replicas are still being compared, so more differences may turn up.
  bool comparing() const { return comparison_.InBackground(); }
  // About how many replicas those comparisons have ahead.
  uint64_t ReplicasToCompare() const;
  // Whether no running comparison can still find a copy of the chunk. Asks those servers now.
  bool AllCopiesKnown(ChunkId chunk);

 private:
  struct Report {
    std::unordered_set<ChunkId> seen;
    Epoch registered;           // all that were given out before are lower
    uint64_t chunks_below = 0;  // allocated before the report began
    bool complete = false;      // no more messages of it will come
    bool outdated = false;  // a disk failed since: what it says is there may be gone
    ChunkCursor cursor;  // of the search for missing ones
  };
  struct Later {
    ServerId server;
    replication::ReplicaInfo info;
    int64_t not_before_ns = 0;
    bool discarded = false;
    bool returned = false;  // as in SurplusFacts
  };

  RangeComparison::Hooks ComparisonHooks();
  bool Congested(ServerId server) const;
  void Note(ChunkId chunk, ServerId server, ReplicaCondition condition, std::string detail);
  void Erase(const Later& copy, Epoch epoch, bool quarantine, const std::string& why);
  void OnAnswer(ChunkId stored, ServerId server, const CommandOutcome& outcome);
  void ForgetAnswers(ServerId server);
  void Postpone(Later copy, int64_t delay_ns);
  void QueryStored(ChunkId stored, ServerId server);
  void SettleCopy(const Later& copy);
  void SettleSurplus(const Later& copy, const proto::ChunkRecord& record);
  void KeepSurplus(const Later& copy, const proto::ChunkRecord& record);
  void EraseStray(const Later& copy);
  void ListLeftOut();
  // Whether the record says so. A chunk that is being deleted has one server less to be erased from.
  bool ShouldHave(ServerId server, ChunkId stored);
  // Some of what one server should have; false when nothing is left to look for.
  bool FindMissing();
  void NoteIfGoneSinceBackup(ChunkId chunk);
  uint32_t CurrentMembers(ChunkId chunk, const proto::ChunkRecord& record) const;
  SurplusFacts FactsOfSurplus(const Later& copy, const proto::ChunkRecord& record) const;

  const Deps deps_;
  std::map<ServerId, std::unordered_map<ChunkId, ReplicaDifference>> differences_;
  std::map<ServerId, ChunkSet> differing_;  // the same keys, cheap to copy
  std::map<ServerId, Report> reports_;
  std::map<ServerId, std::unordered_set<ChunkId>> unknown_;  // being asked about
  std::deque<Later> later_;  // bounded
  std::map<ServerId, ChunkId> left_out_;  // what fell out: asked for again from this chunk on, when there is room
  bool listing_ = false;
  int64_t list_again_ns_ = 0;
  std::set<std::pair<ServerId, ChunkId>> postponed_;  // what is in it
  UnknownReplicas strays_;
  Slices finding_;
  RangeComparison comparison_;
};

}  // namespace cairn::master
