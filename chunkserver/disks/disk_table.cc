#include "chunkserver/disks/disk_table.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "common/checksum.h"
#include "common/log.h"

namespace cairn::chunkserver {

void DiskTable::Append(Disk disk) {
  const size_t index = count();
  Slot& slot = *(slots_.at(index) = std::make_unique<Slot>());
  slot.path = std::move(disk.path);
  slot.file_system_id = std::move(disk.file_system_id);
  slot.dedicated = disk.dedicated;
  slot.open_error = std::move(disk.open_error);
  slot.queue = std::make_unique<DiskQueue>([this, index] { return HangOf(index); });
  const MutexLock lock(slot.mu);
  slot.status.storage_class = std::move(disk.storage_class);
  slot.in_use = std::move(disk.in_use);
  slot.status.former_server = disk.former_server;
  if (disk.store) slot.open = std::make_shared<OpenDisk>(std::move(disk.store));
  if (slot.open) slot.open->flusher->SetInterval(sync_interval_ms_);
  count_.store(index + 1, std::memory_order_release);
}

std::shared_ptr<DiskTable::OpenDisk> DiskTable::Exchange(size_t disk, std::shared_ptr<OpenDisk> open) {
  Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  return std::exchange(slot.open, std::move(open));
}

void DiskTable::MarkRemoved(size_t disk) {
  Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  slot.removed = true;
  slot.status = {};
  slot.in_use.reset();
}

void DiskTable::Quiesce() {
  for (const auto& slot : slots()) slot->queue->WaitUntilIdle();
  for (size_t disk = 0; disk < count(); ++disk) {
    if (const auto open = OpenAt(disk)) open->flusher.reset();
  }
}

std::shared_ptr<DiskTable::OpenDisk> DiskTable::OpenAt(size_t disk) const {
  const Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  return slot.open;
}

StorePtr DiskTable::StoreAt(size_t disk) const {
  std::shared_ptr<OpenDisk> open = OpenAt(disk);
  ChunkStore* const store = open ? open->store.get() : nullptr;
  return {std::move(open), store};
}

Result<StorePtr> DiskTable::Working(size_t disk) const {
  StorePtr store = StoreAt(disk);
  if (!store) {
    return open_error(disk).ok() ? Status(StatusCode::kIoError, "disk " + path(disk) + " was removed")
                                 : open_error(disk).WithContext(path(disk));
  }
  if (!store->failed()) return store;
  return Status(StatusCode::kIoError, path(disk) + ": " + store->failure().message());
}

// Not kIoError, which tells the master that the replica is gone.
Status DiskTable::HangOf(size_t disk) const {
  const StorePtr store = StoreAt(disk);
  const uint64_t hung_ms = store && !store->failed() ? store->hung_ms() : 0;
  if (hung_ms == 0) return Status::Ok();
  return {StatusCode::kUnavailable, "disk " + path(disk) + " is hung: a write has not returned for " +
                                        std::to_string(hung_ms / 1000) + " s; check the device"};
}

std::vector<StorePtr> DiskTable::stores() const {
  std::vector<StorePtr> result;
  for (size_t disk = 0; disk < count(); ++disk) {
    if (StorePtr store = StoreAt(disk)) result.push_back(std::move(store));
  }
  return result;
}

std::vector<std::pair<std::string, ChunkStore*>> DiskTable::named_stores() const {
  std::vector<std::pair<std::string, ChunkStore*>> result;
  for (size_t disk = 0; disk < count(); ++disk) {
    if (const StorePtr store = StoreAt(disk)) result.emplace_back(path(disk), store.get());
  }
  return result;
}

std::vector<std::string> DiskTable::WorkingDirectories() const {
  std::vector<std::string> directories;
  for (size_t disk = 0; disk < count(); ++disk) {
    if (FailureOf(disk).ok()) directories.push_back(path(disk));
  }
  return directories;
}

std::vector<std::string> DiskTable::ReadableDirectories() const {
  std::vector<std::string> directories;
  for (const auto& [directory, store] : named_stores()) {
    if (!store->failed() || store->read_only()) directories.push_back(directory);
  }
  return directories;
}

std::vector<StorePtr> DiskTable::ReadOnlyStores() const {
  std::vector<StorePtr> found = stores();
  std::erase_if(found, [](const StorePtr& store) { return !store->read_only(); });
  return found;
}

DiskIdentity DiskTable::identity() const {
  DiskIdentity found;
  for (size_t disk = 0; disk < count(); ++disk) {
    const StorePtr store = StoreAt(disk);
    if (!store || !store->identity().cluster) continue;
    if (!former_server(disk)) return store->identity();
    found.cluster = store->identity().cluster;
  }
  return found;
}

ServerId DiskTable::former_server(size_t disk) const {
  const Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  return slot.status.former_server;
}

Status DiskTable::SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) const {
  for (const auto& [directory, store] : named_stores()) {
    const DiskIdentity& own = store->identity();
    if (store->failed() || (own.cluster == cluster && own.server == server && own.server_uuid == server_uuid))
      continue;
    CAIRN_RETURN_IF_ERROR(store->SetIdentity(cluster, server_uuid, server)
                              .WithContext("recording the identity in " + directory));
  }
  for (const auto& slot : slots()) {
    const MutexLock lock(slot->mu);
    if (slot->open && slot->open->store->identity().server_uuid == server_uuid)
      slot->status.former_server = {};
  }
  return Status::Ok();
}

Status DiskTable::SetEpochFloor(Epoch floor) const {
  for (const auto& [directory, store] : named_stores()) {
    if (store->failed() || !store->amnesic()) continue;
    CAIRN_RETURN_IF_ERROR(
        store->SetEpochFloor(floor).WithContext("recording the minimum epoch in " + directory));
    CAIRN_LOG(Warning, "{}: its replicas refuse epochs below {}", directory, floor.value());
  }
  return Status::Ok();
}

Status DiskTable::Distrust(const std::string& why) const {
  CAIRN_LOG(Warning, "{}: chunks that this server held may be missing; its disks need a new minimum epoch",
            why);
  for (const StorePtr& store : stores()) {
    if (!store->failed() && !store->amnesic()) CAIRN_RETURN_IF_ERROR(store->SetAmnesic());
  }
  return Status::Ok();
}

bool DiskTable::MayHaveForgottenSince(Epoch since) const {
  return std::ranges::any_of(States(), [&](const DiskStatus& disk) {
    const Result<StorePtr> store = Working(disk.index);
    return !store.ok() || (*store)->amnesic() || (*store)->epoch_floor() > since;
  });
}

std::vector<DiskStatus> DiskTable::States() const {
  std::vector<DiskStatus> states;
  for (uint32_t disk = 0; disk < count(); ++disk) {
    const Slot& slot = *slots_[disk];
    {
      const MutexLock lock(slot.mu);
      if (slot.removed) continue;
      states.push_back(slot.status);
    }
    DiskStatus& state = states.back();
    state.index = disk;
    state.path = slot.path;
    state.file_system_id = slot.file_system_id;
    state.dedicated = slot.dedicated;
    state.failure = FailureOf(disk);
    state.queue = slot.queue->depth();
    if (const StorePtr store = StoreAt(disk)) {
      state.disk = store->identity().disk;
      state.amnesic = store->amnesic();
      state.lost_writes = store->lost_writes();
      state.read_only = !state.failure.ok() && store->read_only();
      state.hung_ms = store->hung_ms();
      state.probe_us = store->probe_us();
    }
    if (const auto open = OpenAt(disk); open && open->flusher) state.sync_lag_ms = open->flusher->LagMs();
  }
  return states;
}

void DiskTable::RefreshUsage(const ChunkStore* only) {
  for (size_t disk = 0; disk < count(); ++disk) {
    const StorePtr store = StoreAt(disk);
    if (!store || (only != nullptr && store.get() != only)) continue;
    Slot& slot = *slots_[disk];
    uint64_t counted = 0;
    {
      const MutexLock lock(slot.mu);
      counted = slot.placed;
    }
    const StoreUsage usage = store->Usage();
    const MutexLock lock(slot.mu);
    slot.status.usage = usage;
    slot.placed -= std::min(slot.placed, counted);
  }
}

std::string DiskTable::tags(size_t disk) const {
  const Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  return slot.status.storage_class;
}

void DiskTable::SetTags(size_t disk, const std::string& tags) {
  Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  slot.status.storage_class = tags;
}

void DiskTable::SetDraining(const std::set<Uuid>& disks) {
  for (const auto& slot : slots()) {
    const MutexLock lock(slot->mu);
    slot->status.draining = slot->open && disks.contains(slot->open->store->identity().disk);
    if (!slot->status.draining) slot->status.drain_note.clear();
  }
}

bool DiskTable::draining(size_t disk) const {
  const Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  return slot.status.draining;
}

bool DiskTable::TakesChunks(size_t disk) const {
  return FailureOf(disk).ok() && HangOf(disk).ok() && !draining(disk);
}

void DiskTable::NoteDrain(size_t disk, const std::string& note) {
  Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  slot.status.drain_note = slot.status.draining ? note : std::string();
}

void DiskTable::NoteScrub(const ChunkStore* disk, const ScrubRecord& record, const ScrubOutlook& outlook) {
  for (const auto& slot : slots()) {
    const MutexLock lock(slot->mu);
    if (!slot->open || slot->open->store.get() != disk) continue;
    slot->status.scrub = record;
    slot->status.scrub_outlook = outlook;
  }
}

void DiskTable::NoteIncoming(ChunkId chunk, int disk) {
  for (size_t each = 0; each < count(); ++each) {
    Slot& slot = *slots_[each];
    const MutexLock lock(slot.mu);
    slot.incoming.erase(chunk);
    if (std::cmp_equal(each, disk)) slot.incoming.insert(chunk);
  }
}

bool DiskTable::IsIncoming(ChunkId chunk, size_t disk) const {
  const Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  return slot.incoming.contains(chunk);
}

uint64_t DiskTable::UsualChunkBytes() const {
  uint64_t bytes = 0;
  uint64_t chunks = 0;
  for (const auto& slot : slots()) {
    const MutexLock lock(slot->mu);
    bytes += slot->status.usage.used_bytes;
    chunks += slot->status.usage.chunks;
  }
  return std::max<uint64_t>(kBlockBytes, bytes / std::max<uint64_t>(1, chunks));
}

StoreUsage DiskTable::ExpectedUsage(size_t disk, uint64_t usual_bytes) const {
  const Slot& slot = *slots_[disk];
  const MutexLock lock(slot.mu);
  StoreUsage usage = slot.status.usage;
  usage.used_bytes += slot.placed * usual_bytes;
  usage.free_bytes -= std::min(usage.free_bytes, slot.placed * usual_bytes);
  return usage;
}

struct DiskTable::Candidate {
  bool IsBetterThan(const Candidate& other) const {
    if (rank != other.rank) return rank < other.rank;
    // Directories on one file system have the same free space.
    if (!file_system.empty() && file_system == other.file_system)
      return usage.used_bytes < other.usage.used_bytes;
    // Disks that are balanced with one another fill up together, whatever their sizes.
    if (tags == other.tags && !IsNearlyFull(usage)) return FreeShare() > other.FreeShare();
    return usage.free_bytes + other.usage.reserve_bytes > other.usage.free_bytes + usage.reserve_bytes;
  }
  double FreeShare() const {
    return static_cast<double>(usage.free_bytes) / static_cast<double>(usage.total_bytes + 1);
  }

  uint32_t disk;
  StoreUsage usage;
  std::string tags;
  std::string_view file_system;
  std::tuple<bool, bool, bool, size_t> rank;
};

Result<uint32_t> DiskTable::DiskForNewChunk(const std::string& storage_class) {
  const uint64_t usual_bytes = UsualChunkBytes();
  std::optional<Candidate> best;
  Status failure;
  for (uint32_t disk = 0; disk < count(); ++disk) {
    if (failure = FailureOf(disk); !failure.ok()) continue;
    if (failure = HangOf(disk); !failure.ok()) continue;
    const Slot& slot = *slots_[disk];
    Candidate one{disk, ExpectedUsage(disk, usual_bytes), tags(disk), slot.file_system_id, {}};
    const size_t queued = slot.queue->depth().chunks;
    // Guesses at the size must not cost a chunk its class: a write that finds no room moves it then.
    const bool suits = HasTag(one.tags, storage_class) && !IsNearlyFull(ExpectedUsage(disk, 0));
    const MutexLock lock(slot.mu);
    // A draining disk is better than a full one, until it is empty and may be pulled. Nearly full ones come
    // after busy ones, and are compared by their space alone.
    const StoreUsage& known = slot.status.usage;
    const bool closed = !HasRoomForChunks(known.free_bytes + known.reclaimable_bytes, known.reserve_bytes) ||
                        (slot.status.draining && known.chunks == 0);
    one.rank = {closed, slot.status.draining, !suits,
                IsNearlyFull(one.usage) ? SIZE_MAX : queued + slot.incoming.size()};
    if (!best || one.IsBetterThan(*best)) best = std::move(one);
  }
  if (!best) return failure;
  Slot& chosen = *slots_[best->disk];
  const MutexLock lock(chosen.mu);
  ++chosen.placed;
  return best->disk;
}

void DiskTable::SetSyncInterval(int64_t interval_ms) {
  sync_interval_ms_ = interval_ms;
  for (size_t disk = 0; disk < count(); ++disk) {
    if (const auto open = OpenAt(disk)) open->flusher->SetInterval(interval_ms);
  }
}

void DiskTable::FlushAll(FlushDone done) {
  const size_t disks = count();
  std::map<uint32_t, std::vector<size_t>> by_disk;
  for (uint32_t disk = 0; disk < disks; ++disk) {
    if (FailureOf(disk).ok()) by_disk[disk] = {disk};
  }
  FlushDisks(by_disk, disks, std::move(done));
}

void DiskTable::FlushDisks(const std::map<uint32_t, std::vector<size_t>>& by_disk, size_t results,
                           FlushDone done) {
  struct Join {
    std::vector<Status> results;  // each has one writer
    FlushDone done;
    std::atomic<size_t> left;
  };
  const std::shared_ptr<Join> join(new Join{std::vector<Status>(results), std::move(done), by_disk.size()});
  if (by_disk.empty()) return join->done(join->results);
  for (const auto& [disk, places] : by_disk) {
    auto flushed = [join, places = places](const Status& status) {
      for (const size_t i : places) join->results[i] = status;
      if (--join->left == 0) join->done(join->results);
    };
    const auto open = OpenAt(disk);
    const Status refusal =
        open ? HangOf(disk) : Status(StatusCode::kIoError, "disk " + path(disk) + " is closed");
    refusal.ok() ? open->flusher->Flush(std::move(flushed)) : flushed(refusal);
  }
}

}  // namespace cairn::chunkserver
