// The disks of a chunkserver, and what is known of each: its store, queue, tags, space and health. Which
// chunk is where is the matter of DiskSet.
//
// A disk keeps its index for the life of the process. One that was removed answers like one that has failed.
//
// Thread-safety: any thread. A StorePtr keeps its disk open.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <unordered_set>
#include <vector>

#include "chunkserver/disks/disk_queue.h"
#include "chunkserver/disks/group_flusher.h"
#include "chunkserver/disks/scrub_pace.h"
#include "chunkserver/store/chunk_store.h"
#include "common/disk_rules.h"
#include "common/mutex.h"

namespace cairn::chunkserver {

struct Disk {
  std::string path;
  std::string file_system_id;  // equal for directories that share a host file system
  std::string storage_class;
  std::unique_ptr<ChunkStore> store;  // null: it could not be opened
  Status open_error;
  std::shared_ptr<void> in_use = nullptr;  // is dropped when the disk is removed
  ServerId former_server = {};             // as in DiskStatus
  bool dedicated = false;                  // as in DiskInfo
};

// What is known of a disk at one moment.
struct DiskStatus {
  std::string path;
  std::string file_system_id;
  bool dedicated = false;
  std::string storage_class;
  Uuid disk;
  StoreUsage usage;
  bool amnesic = false;
  bool lost_writes = false;
  Status failure;
  bool draining = false;
  std::string drain_note;  // what keeps its last chunks there
  ScrubRecord scrub;
  ScrubOutlook scrub_outlook;
  uint64_t hung_ms = 0;  // 0: it is not hung
  uint64_t probe_us = 0;
  DiskQueueDepth queue;
  uint32_t index = 0;
  uint64_t sync_lag_ms = 0;  // as in SyncLag
  bool read_only = false;    // with a failure: its replicas can still be read
  ServerId former_server;    // whose it is until the master lets this server adopt it
};

using StorePtr = std::shared_ptr<ChunkStore>;

inline bool IsNearlyFull(const StoreUsage& usage) {
  return NearlyFull(usage.free_bytes, usage.reserve_bytes, usage.total_bytes);
}

class DiskTable {
 public:
  static constexpr size_t kMaxDisks = 1024;  // including those that were removed

  // Cluster, server and server uuid recorded on the disks; zero while not joined. Disks that are to be
  // adopted tell only the cluster.
  DiskIdentity identity() const;
  ServerId former_server(size_t disk) const;
  // Recorded durably on every disk that has no identity yet, or is to be adopted.
  Status SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) const;
  // Sets the minimum epoch, which the master sends once it knows that these disks may have lost writes.
  Status SetEpochFloor(Epoch floor) const;
  // Treats all disks as after a power cut until SetEpochFloor. For a server that has lost a disk: a chunk
  // that is absent may have been on it.
  Status Distrust(const std::string& why) const;
  // Whether a disk failed or lost what was not synced after epoch `since` was given out.
  bool MayHaveForgottenSince(Epoch since) const;

  size_t count() const { return count_.load(std::memory_order_acquire); }
  DiskQueue& queue(size_t disk) const { return *slots_[disk]->queue; }
  const std::string& path(size_t disk) const { return slots_[disk]->path; }
  std::string tags(size_t disk) const;
  void SetTags(size_t disk, const std::string& tags);
  // Null: it could not be opened, or was removed.
  StorePtr StoreAt(size_t disk) const;
  // Its store, or its failure.
  Result<StorePtr> Working(size_t disk) const;
  // Of all open disks.
  std::vector<StorePtr> stores() const;
  std::vector<std::pair<std::string, ChunkStore*>> named_stores() const;  // valid until a disk is removed
  std::vector<std::string> WorkingDirectories() const;
  std::vector<std::string> ReadableDirectories() const;  // those, and the read-only ones
  std::vector<StorePtr> ReadOnlyStores() const;

  // These disks, by identity, are emptied; no others are.
  void SetDraining(const std::set<Uuid>& disks);
  bool draining(size_t disk) const;
  // It works, responds and is not being drained.
  bool TakesChunks(size_t disk) const;
  // Record the progress that States() reports.
  void NoteDrain(size_t disk, const std::string& note);
  void NoteScrub(const ChunkStore* disk, const ScrubRecord& record, const ScrubOutlook& outlook);
  // Without removed disks. Never waits for a disk: the space is that of the last RefreshUsage.
  std::vector<DiskStatus> States() const;
  // May wait as long as a disk is busy. `only`: null for all disks.
  void RefreshUsage(const ChunkStore* only = nullptr);

  // `done` runs once, on some thread, when everything applied before the call is on disk. It gets a result
  // for each disk. One that had failed before has nothing left to lose: ok.
  using FlushDone = std::function<void(std::span<const Status>)>;
  void FlushAll(FlushDone done);
  // As in GroupFlusher, also for disks that come later. Not while one is being added.
  void SetSyncInterval(int64_t interval_ms);

 protected:
  struct OpenDisk {
    explicit OpenDisk(std::unique_ptr<ChunkStore> opened) : store(std::move(opened)) {}
    const std::unique_ptr<ChunkStore> store;
    std::unique_ptr<GroupFlusher> flusher = std::make_unique<GroupFlusher>(store.get());
  };

  // These three from one thread at a time.
  void Append(Disk disk);
  std::shared_ptr<OpenDisk> Exchange(size_t disk, std::shared_ptr<OpenDisk> open);
  void MarkRemoved(size_t disk);
  // Ends the queues' work and the flushes.
  void Quiesce();

  Status FailureOf(size_t disk) const { return Working(disk).status(); }
  const Status& open_error(size_t disk) const { return slots_[disk]->open_error; }
  Status HangOf(size_t disk) const;
  // The usage at the last RefreshUsage, plus `usual_bytes` for each chunk placed since.
  StoreUsage ExpectedUsage(size_t disk, uint64_t usual_bytes) const;
  // Prefers a disk of the class that has room, then the least busy, then the emptiest.
  Result<uint32_t> DiskForNewChunk(const std::string& storage_class);
  void NoteIncoming(ChunkId chunk, int disk);  // -1: its sync has ended
  bool IsIncoming(ChunkId chunk, size_t disk) const;
  // by_disk: the places of each disk's result among the `results`.
  void FlushDisks(const std::map<uint32_t, std::vector<size_t>>& by_disk, size_t results, FlushDone done);

 private:
  struct Slot {
    // Constant.
    std::string path;
    std::string file_system_id;
    bool dedicated = false;
    Status open_error;

    mutable Mutex mu;
    std::shared_ptr<void> in_use CAIRN_GUARDED_BY(mu);
    std::shared_ptr<OpenDisk> open CAIRN_GUARDED_BY(mu);
    bool removed CAIRN_GUARDED_BY(mu) = false;
    DiskStatus status CAIRN_GUARDED_BY(mu);                     // its tags, usage, drain and scrub
    uint64_t placed CAIRN_GUARDED_BY(mu) = 0;                   // new chunks since that usage
    std::unordered_set<ChunkId> incoming CAIRN_GUARDED_BY(mu);  // of running syncs
    std::unique_ptr<DiskQueue> queue;
  };
  struct Candidate;

  std::span<const std::unique_ptr<Slot>> slots() const { return {slots_.data(), count()}; }
  std::shared_ptr<OpenDisk> OpenAt(size_t disk) const;
  // The mean over all disks. With a mean per disk, one with small chunks or none would get nearly all new
  // ones.
  uint64_t UsualChunkBytes() const;

  std::array<std::unique_ptr<Slot>, kMaxDisks> slots_;  // constant below count_
  std::atomic<size_t> count_{0};
  int64_t sync_interval_ms_ = 0;
};

}  // namespace cairn::chunkserver
