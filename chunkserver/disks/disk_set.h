// The disks of a chunkserver as one store: finds the disk of a chunk, gives new chunks one, and keeps a failed
// disk's trouble to its own chunks.
//
// The chunks of a failed disk answer with its failure, so that nobody
// mistakes "I cannot tell any more" for "I never had it"; only a sync, which brings a complete replica,
// places them anew. Of a disk that could not even be opened, or that was replaced, the chunks are not known:
// then all disks begin as after a loss of power, and promise and confirm nothing before the master gave them
// an epoch floor.
//
// A read-only disk is a failed one that still answers reads. They name a stamp, so it does not matter what it has forgotten.
//
// Thread-safety: all methods may be called from any thread.
//
// A disk that is drained takes new chunks only when the others are full, and its own move to them (replica_move.h, driven by disk_drainer.h).
#pragma once

#include <array>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <shared_mutex>
#include <span>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "chunkserver/disks/changed_blocks.h"
#include "chunkserver/disks/chunk_locations.h"
#include "chunkserver/disks/copy_pace.h"
#include "chunkserver/disks/disk_table.h"
#include "chunkserver/disks/loading.h"
#include "chunkserver/disks/move_targets.h"
#include "chunkserver/disks/wanted_classes.h"
#include "chunkserver/store/chunk_store.h"
#include "common/rate_limiter.h"
#include "common/status.h"

namespace cairn::chunkserver {

// A copy of it would probably be out of date before it is done.
inline bool IsBeingWritten(const replication::ReplicaInfo& info) { return info.sealed < info.accepted.epoch && info.durable != info.accepted; }

struct MoveOptions {
  RateLimiter* limiter = nullptr;
  DiskFilter allowed = nullptr;  // empty: disks with the same tags. Must not wait for a disk.
  // Called after each batch, and may sleep. False: the replicas that are left get kCancelled.
  std::function<bool(int64_t worked_ns)> go_on = nullptr;
  MovePurpose purpose = MovePurpose::kBackground;
};

class DiskSet : public DiskTable {
 public:
  // Finds out which disk holds which chunk. Fails when the disks do not belong together (kWrongCluster) or
  // none works.
  static Result<std::unique_ptr<DiskSet>> Make(std::vector<Disk> disks, LoadProgress* progress = nullptr);
  ~DiskSet();

  // The long part of adding a second disk: it lists the first. By the thread that adds.
  Status TrackLocations();
  // These two from one thread at a time, while no background work runs and the server is not registered.
  // Takes an empty disk into use, from the next MasterAnswered on.
  Status AddDisk(Disk disk);
  // Closes a disk that is empty or has failed. True: it held nothing, so the others stay trusted.
  Result<bool> RemoveDisk(uint32_t disk);

  // Only the master knows whether all disks that this server had are among these. From AwaitMaster until its answer (MasterAnswered, after
  // Distrust if one is missing) an absent replica promises and takes nothing (kUnavailable); those that are here go on.
  void AwaitMaster() { awaits_master_.store(true); }
  void MasterAnswered() {
    awaits_master_.store(false);
    holds_writers_.store(false);
  }
  // From the start until MasterAnswered. A disk cannot record that it was read-only, nor that its writers were fenced meanwhile: only the
  // master knows that it needs an epoch floor.
  void HoldWriters() { holds_writers_.store(true); }
  bool holds_writers() const { return holds_writers_.load(); }
  // A master cannot fence the leases that it has forgotten. So no writer begins on existing data in an epoch below this one.
  void CloseEpochsBelow(Epoch below) { closed_below_.store(below.value()); }
  Epoch closed_below() const { return Epoch(closed_below_.load()); }
  // The chunk belongs on a disk with this tag. Never waits for a disk.
  void TakeClass(ChunkId chunk, const std::string& storage_class);
  WantedClasses& classes() { return classes_; }
  // The disk of the chunk, or -1.
  int Locate(ChunkId chunk) const;
  // The disk whose queue takes a request for the chunk, or the request's answer. Never waits for a disk.
  enum class Absent : bool { kRefuse, kPlace };
  Result<uint32_t> Route(ChunkId chunk, Absent absent);
  // Replicas that are stored on this disk, at most `limit`.
  std::vector<ChunkId> ChunksOn(size_t disk, size_t limit, ChunkId after) const;
  // Moves replicas from a disk to others of the server, state and all, and gives a result for each. kBusy: it is being deleted or
  // repaired, try again later; kNoSpace: no other disk has room; kCorrupt, kFailedPrecondition: it has to be repaired first.
  std::vector<Status> Relocate(std::span<const ChunkId> chunks, size_t from, const MoveOptions& options);
  Status Relocate(ChunkId chunk, size_t from, const MoveOptions& options) { return Relocate(std::span(&chunk, 1), from, options).front(); }
  // The same for misplaced replicas, to disks of their class that are not nearly full.
  std::vector<Status> MoveToClass(std::span<const ChunkId> chunks, size_t from, const std::string& storage_class, MoveOptions options);
  MoveTargets& move_targets() { return move_targets_; }
  // Whether replicas can leave the disk now. Waits a little for a listing to end.
  Status AwaitMovable(size_t from, const MoveOptions& options) const;
  // Erases copies that lost to a newer one on another disk, once that is safe; looks at `limit` of them at most. By one thread at a time.
  void EraseSuperseded(size_t limit);

  Status Mutate(const wire::MutateRequest& request, std::span<const std::byte> data,
                replication::ReplicaInfo* info);
  Status Begin(ChunkId chunk, Epoch epoch, Stamp base, replication::ReplicaInfo* info);
  Status Fence(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info);
  Status Seal(ChunkId chunk, Stamp stamp, replication::ReplicaInfo* info);
  void SealAll(std::span<const wire::SealItem> items, std::span<wire::ReplicaItem> results);
  Status PrepareDelete(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info);
  Status AbortDelete(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info);
  Status Erase(ChunkId chunk, Epoch epoch, bool quarantine);
  Status Unquarantine(ChunkId chunk);
  // As List, for the replicas in quarantine.
  Result<std::vector<QuarantinedReplica>> ListQuarantine(ChunkId after, size_t limit) const;
  // kUnavailable when the chunk's disk is hung. Changes and flushes then fail at once; reads are still tried.
  Status CheckResponsive(ChunkId chunk) const;
  Status Query(ChunkId chunk, replication::ReplicaInfo* info) const;
  // The replica on a read-only disk, unless a working disk has one as new. An empty one if the chunk would be on such a disk, and is not.
  std::optional<replication::ReplicaInfo> ReadOnlyReplica(ChunkId chunk) const;
  Result<ReadData> Read(const wire::ReadRequest& request, bool verify) const;
  StartedRead StartRead(const wire::ReadRequest& request) const;
  Result<std::vector<wire::Digest>> Digests(const wire::DigestsRequest& request,
                                            uint64_t* chunk_length) const;
  Result<wire::ExtentsReply> Extents(const wire::ExtentsRequest& request) const;
  Result<uint64_t> AllocatedBytes(ChunkId chunk) const;
  Result<std::vector<PlacedBlocks>> Placement(ChunkId chunk, Stamp stamp) const;
  Result<ReadData> ReadAside(const wire::ReadRequest& request) const;
  // *disk: the store whose segments the map names.
  Result<LocalMap> MapLocally(const wire::LocalMapRequest& request, const ChunkStore** disk) const;
  Status SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length);
  // Before SyncStart: the nearest relative that the chunk can borrow from, or just `only`. A new chunk is placed on its disk.
  std::optional<replication::ReplicaInfo> PlaceWithRelative(ChunkId chunk, ChunkId family, ChunkId only);
  Status SyncPrepare(ChunkId chunk, const SyncPlan& plan);
  Status SyncWrite(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                   std::span<const uint32_t> checksums);
  // Is there room for `bytes` of sync data on the chunk's disk? kNoSpace, with the numbers, before anything is fetched.
  Status SyncRoom(ChunkId chunk, uint64_t bytes, CopyUrgency urgency) const;
  Status SyncFinish(ChunkId chunk, Stamp base, replication::ReplicaInfo* info);
  Status SyncInstall(ChunkId chunk, Stamp base);
  void SyncAbandon(ChunkId chunk);
  Status MarkCorrupt(ChunkId chunk, uint64_t offset);
  Status MarkOutvoted(ChunkId chunk);
  Status TakeAsItIs(ChunkId chunk);
  // Every replica of the disks that work.
  Status ForEach(const std::function<bool(const replication::ReplicaInfo&)>& visit) const;

  // Those behind `after`, up to and including `through`, in order of chunk id, at most `limit`.
  Result<std::vector<replication::ReplicaInfo>> List(ChunkId after, size_t limit, ChunkId through = ChunkId{UINT64_MAX}) const;

  // `done` runs once, on some thread, when everything applied to these chunks' disks before the call is on disk. It gets a result for each
  // chunk, in order: that of its own disk.
  void Flush(std::span<const ChunkId> chunks, FlushDone done);
  // As Flush, waiting.
  std::vector<Status> FlushAndWait(std::span<const ChunkId> chunks);

 private:
  friend class ReplicaMove;

  static constexpr size_t kShards = 64;
  struct MoveWatch {
    ChangedBlocks changed;  // since the move last looked
    bool holds_writer = false;
  };
  struct Shard {
    mutable std::mutex mu;
    ChunkLocations disk_of;  // guarded by mu
    // Being copied to another disk, guarded by mu: until that has ended they get no third one, also when theirs fails. The copy would
    // mix with a newer replica, or take its place.
    std::unordered_map<ChunkId, MoveWatch> moving;
    std::condition_variable move_advanced;  // one has ended, or let its writer go
    // Shared by whoever works on a chunk of the shard, alone by the switch of one to another disk: a change must not be applied to the
    // copy that is given up. Taken before mu.
    mutable std::shared_mutex switching;
  };

  struct Superseded {
    ChunkId chunk;
    uint32_t disk;
  };

  explicit DiskSet(std::vector<Disk> disks);
  Status CheckIdentities() const;
  Status LoadChunks(LoadProgress* progress);
  // Of the disks that have a chunk, the first is recorded and the others are added to `duplicates`.
  Status LoadChunksOf(uint32_t disk, LoadProgress* progress, std::vector<Superseded>* duplicates);
  void LoadQuarantineOf(uint32_t disk, LoadProgress* progress);
  // While a disk is missing nobody can tell which chunks this server never had.
  Status DistrustAbsence();
  // `disk` has the chunk as well as the one that is recorded for it.
  Status SettleDuplicate(ChunkId chunk, uint32_t disk);
  Shard& ShardOf(ChunkId chunk) const;
  // As Locate; a chunk without a disk gets one. replace_failed: also when its disk has failed (kBusy while it is copied from there).
  Result<uint32_t> LocateOrPlace(ChunkId chunk, bool replace_failed);
  // Notes whether a chunk of this class has to leave the disk.
  void JudgePlace(ChunkId chunk, uint32_t disk, const std::string& storage_class);
  Status MutateInPlace(const wire::MutateRequest& request, std::span<const std::byte> data, replication::ReplicaInfo* info);
  // Moves a chunk whose disk is full to one with room, of any class.
  bool Overflow(ChunkId chunk);
  // As Hold, but first waits a little for a move that is about to switch.
  std::shared_lock<std::shared_mutex> HoldToWrite(ChunkId chunk) const;
  // Whoever changes a chunk's bytes tells its move afterwards, in the same Hold.
  void NoteChange(ChunkId chunk, uint64_t begin = 0, uint64_t end = ChangedBlocks::kToTheEnd) const;
  // Among the disks that are `eligible`, take new data, and have room.
  struct Relative {
    uint32_t disk;
    replication::ReplicaInfo info;
  };
  std::optional<Relative> NearestRelative(ChunkId chunk, ChunkId family, const std::function<bool(const Relative&)>& eligible) const;
  // Enters a chunk in `moving`, unless it is there already.
  class Moving {
   public:
    Moving(Shard* shard, ChunkId chunk);
    ~Moving();
    bool alone() const { return alone_; }
    Moving(const Moving&) = delete;
    Moving& operator=(const Moving&) = delete;

   private:
    Shard* const shard_;
    const ChunkId chunk_;
    bool alone_ = false;
  };
  // A copy in the state `old` that is not the one that is served; while the chunk is `moving`. kBusy: it may still be needed.
  Status EraseOld(ChunkId chunk, size_t disk, const replication::ReplicaInfo& old);
  std::shared_lock<std::shared_mutex> Hold(ChunkId chunk) const;
  // The working store that has the chunk; kUnknownChunk or the failure of its disk.
  Result<StorePtr> Find(ChunkId chunk) const;
  // What `read` gets from the store that Find gives, or failing that from a read-only one.
  template <typename Reading>
  std::invoke_result_t<Reading, ChunkStore&> ReadAnywhere(ChunkId chunk, const Reading& read) const;
  Result<StorePtr> FindResponsive(ChunkId chunk) const;  // as Find, and not hung
  Result<StorePtr> FindOrPlace(ChunkId chunk, bool replace_failed = false);

  std::atomic<bool> awaits_master_{false};
  std::atomic<bool> holds_writers_{false};
  std::atomic<uint64_t> closed_below_{0};
  std::atomic<bool> tracks_locations_{false};  // a single disk needs no table, until a second one is added
  bool listed_first_disk_ = false;             // by TrackLocations
  WantedClasses classes_;
  MoveTargets move_targets_{this};
  std::deque<Superseded> superseded_;  // of EraseSuperseded, after construction
  // Shared by whoever goes through all disks, alone by the switch of a chunk to another disk: one that moves to a disk that was gone through
  // would be in no list.
  mutable std::shared_mutex listing_;
  mutable std::mutex tries_listing_;  // so that one move does not take another for a listing
  mutable std::array<Shard, kShards> shards_;
};

}  // namespace cairn::chunkserver
