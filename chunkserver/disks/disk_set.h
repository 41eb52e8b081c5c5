// The disks of a chunkserver as one store: finds the disk of a chunk, places new chunks on the least busy disk, then
// the one with the most free space, keeps a failed disk's trouble to its own chunks.
//
// A chunk stays on its disk for life. The chunks of a failed disk answer with its failure, so that nobody
// mistakes "I cannot tell any more" for "I never had it"; only a sync, which brings a complete replica,
// places them anew. Of a disk that could not even be opened, or that was replaced, the chunks are not known:
// then all disks begin as after a loss of power, and promise and confirm nothing before the master gave them
// an epoch floor.
//
// Thread-safety: all methods may be called from any thread. The disks themselves do not change after
// construction.
//
// A disk that is drained takes nothing new, and its chunks move to other disks of the server one by one (Relocate, driven by
// disk_drainer.h): copied while the old copy goes on serving, switched over when nothing changed meanwhile, and only then erased.
#pragma once

#include <array>
#include <atomic>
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

#include "chunkserver/disks/chunk_locations.h"
#include "chunkserver/disks/copy_pace.h"
#include "chunkserver/disks/disk_queue.h"
#include "chunkserver/disks/group_flusher.h"
#include "chunkserver/disks/loading.h"
#include "chunkserver/disks/scrub_pace.h"
#include "chunkserver/store/chunk_store.h"
#include "common/rate_limiter.h"
#include "common/status.h"

namespace cairn::chunkserver {

struct Disk {
  std::string path;
  std::string file_system_id;  // equal for directories that share a host file system
  std::string storage_class;
  std::unique_ptr<ChunkStore> store;  // null: it could not be opened
  Status open_error;
};

// What is known of a disk at one moment.
struct DiskStatus {
  std::string path;
  std::string file_system_id;
  std::string storage_class;
  Uuid disk;
  StoreUsage usage;
  bool amnesic = false;
  Status failure;
  bool draining = false;
  std::string drain_note;  // what keeps its last chunks there
  ScrubRecord scrub;
  ScrubOutlook scrub_outlook;
  uint64_t hung_ms = 0;                 // 0: it is not hung
  DiskQueueDepth queue;
};

class DiskSet {
 public:
  // Finds out which disk holds which chunk. Fails when the disks do not belong together (kWrongCluster) or
  // none works.
  static Result<std::unique_ptr<DiskSet>> Make(std::vector<Disk> disks, LoadProgress* progress = nullptr);
  ~DiskSet();

  // Cluster, server and server uuid recorded on the disks; zero while not joined.
  DiskIdentity identity() const;
  // First join: recorded durably on every disk that has no identity yet.
  Status SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server);
  // The master knows that these disks may have forgotten something.
  Status SetEpochFloor(Epoch floor);
  // A disk that this server once had is not among these: what is absent may have been on it. All disks begin as after a loss of power,
  // until they are given an epoch floor.
  Status Distrust(const std::string& why);
  // Only the master knows whether all disks that this server had are among these. From AwaitMaster until its answer (MasterAnswered, after
  // Distrust if one is missing) an absent replica promises and takes nothing (kUnavailable); those that are here go on.
  void AwaitMaster() { awaits_master_.store(true); }
  void MasterAnswered() { awaits_master_.store(false); }
  // These disks, by identity, are emptied; no others are.
  void SetDraining(const std::set<Uuid>& disks);
  void NoteDrain(size_t disk, const std::string& note);
  // What States() says of it; `disk` is a store of this set.
  void NoteScrub(const ChunkStore* disk, const ScrubRecord& record, const ScrubOutlook& outlook);
  size_t count() const { return slots_.size(); }
  bool draining(size_t disk) const;
  // The disk of the chunk, or -1.
  int Locate(ChunkId chunk) const;
  // The disk whose queue takes a request for the chunk, or the request's answer. Never waits for a disk.
  enum class Absent : bool { kRefuse, kPlace };
  Result<uint32_t> Route(ChunkId chunk, Absent absent);
  DiskQueue& queue(uint32_t disk) const { return *slots_[disk].queue; }
  // Replicas that are stored on this disk, at most `limit`.
  std::vector<ChunkId> ChunksOn(size_t disk, size_t limit, ChunkId after) const;
  // Moves one replica from a disk to another one of the server with the same tags, state and all. kBusy: it changed meanwhile or is
  // being deleted, try again later; kNoSpace: no other disk has room; kCorrupt, kFailedPrecondition: it has to be repaired first.
  Status Relocate(ChunkId chunk, size_t from, RateLimiter* limiter);
  // Erases copies that lost to a newer one on another disk, once that is safe; looks at `limit` of them at most. By the thread that relocates.
  void EraseSuperseded(size_t limit);
  // Never waits for a disk: the space is that of the last RefreshUsage.
  std::vector<DiskStatus> States() const;
  // May wait as long as a disk is busy; called by a thread that has time. `only`: null for all disks.
  void RefreshUsage(const ChunkStore* only = nullptr);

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
  // Whether a disk failed or lost what was not synced after epoch `since` was given out.
  bool MayHaveForgottenSince(Epoch since) const;
  // Every replica of the disks that work.
  Status ForEach(const std::function<bool(const replication::ReplicaInfo&)>& visit) const;

  // Those behind `after`, up to and including `through`, in order of chunk id, at most `limit`.
  Result<std::vector<replication::ReplicaInfo>> List(ChunkId after, size_t limit, ChunkId through = ChunkId{UINT64_MAX}) const;

  // `done` runs once, on some thread, when everything applied to these chunks' disks before the call is on disk. It gets a result for each
  // chunk, in order: that of its own disk.
  using FlushDone = std::function<void(std::span<const Status>)>;
  void Flush(std::span<const ChunkId> chunks, FlushDone done);
  // The same for everything that was applied to any disk; a result for each disk. One that had failed before has nothing left to lose: ok.
  void FlushAll(FlushDone done);
  // As Flush, waiting.
  std::vector<Status> FlushAndWait(std::span<const ChunkId> chunks);

  // The stores that work, for background work.
  std::vector<ChunkStore*> stores() const;
  std::vector<std::pair<std::string, ChunkStore*>> named_stores() const;  // with the paths of their disks
  std::vector<std::string> WorkingDirectories() const;

 private:
  static constexpr size_t kShards = 64;
  struct Slot {
    Disk disk;
    std::unique_ptr<GroupFlusher> flusher;
    std::unique_ptr<DiskQueue> queue;
    StoreUsage usage;        // guarded by usage_mu_
    uint64_t placed = 0;     // new chunks since that was asked for; guarded by usage_mu_
    bool draining = false;   // guarded by usage_mu_
    std::string drain_note;  // guarded by usage_mu_
    ScrubRecord scrub;       // guarded by usage_mu_
    ScrubOutlook scrub_outlook;            // guarded by usage_mu_
    std::unordered_set<ChunkId> incoming;  // of running syncs; guarded by usage_mu_
  };
  struct Shard {
    mutable std::mutex mu;
    ChunkLocations disk_of;  // guarded by mu; only used when there are several disks
    // Being copied to another disk, guarded by mu: until that has ended they get no third one, also when theirs fails. The copy would
    // mix with a newer replica, or take its place.
    std::unordered_set<ChunkId> moving;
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
  // Never waits for a disk: that of the last RefreshUsage, and what was placed since as if it were of the usual size.
  StoreUsage ExpectedUsage(uint32_t disk, uint64_t usual_bytes) const;
  // Over all disks: one whose chunks happen to be small, or that has none, would else get nearly all new ones.
  uint64_t UsualChunkBytes() const;
  Result<uint32_t> DiskForNewChunk() const;
  size_t ChunksBeingWritten(uint32_t disk) const;  // by clients and by syncs
  void NoteIncoming(ChunkId chunk, const ChunkStore* store);  // null: its sync has ended
  // The disk with most room that may take what is on `from`.
  Result<uint32_t> DiskBeside(size_t from, uint64_t bytes) const;
  // Among the disks that are `eligible`, take new data, and have room.
  struct Relative {
    uint32_t disk;
    replication::ReplicaInfo info;
  };
  std::optional<Relative> NearestRelative(ChunkId chunk, ChunkId family, const std::function<bool(const Relative&)>& eligible) const;
  class Moving;
  // A copy in the state `old` that is not the one that is served; while the chunk is `moving`. kBusy: it may still be needed.
  Status EraseOld(ChunkId chunk, size_t disk, const replication::ReplicaInfo& old);
  Status CopyReplica(ChunkStore& from, ChunkStore& to, const replication::ReplicaInfo& info, RateLimiter* limiter) const;
  std::shared_lock<std::shared_mutex> Hold(ChunkId chunk) const;
  Status FailureOf(uint32_t disk) const;
  Status HangOf(uint32_t disk) const;
  // by_disk: the places of each disk's result among the `results`.
  void FlushDisks(std::map<uint32_t, std::vector<size_t>> by_disk, size_t results, FlushDone done);
  // The working store that has the chunk; kUnknownChunk or the failure of its disk.
  Result<ChunkStore*> Find(ChunkId chunk) const;
  Result<ChunkStore*> FindResponsive(ChunkId chunk) const;  // as Find, and not hung
  Result<ChunkStore*> FindOrPlace(ChunkId chunk, bool replace_failed = false);

  std::atomic<bool> awaits_master_{false};
  std::vector<Slot> slots_;  // constant after construction, except the usage
  std::deque<Superseded> superseded_;  // of the thread that relocates, after construction
  // Shared by whoever goes through all disks, alone by the switch of a chunk to another disk: one that moves to a disk that was gone through
  // would be in no list.
  mutable std::shared_mutex listing_;
  mutable std::mutex usage_mu_;
  mutable std::array<Shard, kShards> shards_;
};

}  // namespace cairn::chunkserver
