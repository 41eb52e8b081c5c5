#include "chunkserver/disks/disk_set.h"

#include <algorithm>
#include <atomic>
#include <future>
#include <map>
#include <set>
#include <utility>

#include "common/checksum.h"
#include "common/log.h"

namespace cairn::chunkserver {

using replication::ReplicaInfo;

DiskSet::DiskSet(std::vector<Disk> disks) {
  for (Disk& disk : disks) {
    Slot slot;
    slot.disk = std::move(disk);
    if (slot.disk.store) slot.flusher = std::make_unique<GroupFlusher>(slot.disk.store.get());
    slot.queue = std::make_unique<DiskQueue>([this, index = static_cast<uint32_t>(slots_.size())] { return HangOf(index); });
    slots_.push_back(std::move(slot));
  }
}

DiskSet::~DiskSet() {
  for (Slot& slot : slots_) slot.queue->WaitUntilIdle();
  for (Slot& slot : slots_) slot.flusher.reset();  // whoever waits for a flush looks at chunks of all disks when it ends
}

DiskIdentity DiskSet::identity() const {
  for (const Slot& slot : slots_) {
    if (slot.disk.store && slot.disk.store->identity().cluster) return slot.disk.store->identity();
  }
  for (const Slot& slot : slots_) {
    if (slot.disk.store) return slot.disk.store->identity();
  }
  return {};
}

Status DiskSet::SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) {
  for (const Slot& slot : slots_) {
    if (!slot.disk.store || slot.disk.store->failed()) continue;
    const DiskIdentity& own = slot.disk.store->identity();
    if (own.cluster == cluster && own.server == server && own.server_uuid == server_uuid) continue;
    Status status = slot.disk.store->SetIdentity(cluster, server_uuid, server);
    if (!status.ok()) return status.WithContext("recording the identity in " + slot.disk.path);
  }
  return Status::Ok();
}

Status DiskSet::SetEpochFloor(Epoch floor) {
  for (const Slot& slot : slots_) {
    if (!slot.disk.store || slot.disk.store->failed() || !slot.disk.store->amnesic()) continue;
    Status status = slot.disk.store->SetEpochFloor(floor);
    if (!status.ok()) return status.WithContext("recording the epoch floor in " + slot.disk.path);
    CAIRN_LOG(Warning, "{} may have forgotten changes: its replicas refuse epochs below {}", slot.disk.path,
              floor.value());
  }
  return Status::Ok();
}

std::vector<DiskStatus> DiskSet::States() const {
  std::vector<DiskStatus> states;
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    const Disk& disk = slots_[i].disk;
    DiskStatus state{disk.path, disk.file_system_id, disk.storage_class, {}, {}, false, FailureOf(i), false, {}, {}, {}};
    state.queue = queue(i).depth();
    if (disk.store) {
      state.disk = disk.store->identity().disk;
      state.amnesic = disk.store->amnesic();
      state.hung_ms = disk.store->hung_ms();
    }
    {
      std::lock_guard lock(usage_mu_);
      state.usage = slots_[i].usage;
      state.draining = slots_[i].draining;
      state.drain_note = slots_[i].drain_note;
      state.scrub = slots_[i].scrub;
      state.scrub_outlook = slots_[i].scrub_outlook;
    }
    states.push_back(std::move(state));
  }
  return states;
}

void DiskSet::RefreshUsage(const ChunkStore* only) {
  for (Slot& slot : slots_) {
    if (!slot.disk.store || (only != nullptr && slot.disk.store.get() != only)) continue;
    uint64_t counted = 0;
    {
      std::lock_guard lock(usage_mu_);
      counted = slot.placed;
    }
    const StoreUsage usage = slot.disk.store->Usage();
    std::lock_guard lock(usage_mu_);
    slot.usage = usage;
    slot.placed -= counted;
  }
}

DiskSet::Shard& DiskSet::ShardOf(ChunkId chunk) const {
  return shards_[std::hash<ChunkId>()(chunk) >> 32 & (kShards - 1)];
}

Status DiskSet::FailureOf(uint32_t index) const {
  const Disk& disk = slots_[index].disk;
  if (!disk.store) return disk.open_error.WithContext(disk.path);
  if (!disk.store->failed()) return Status::Ok();
  const Status failure = disk.store->failure();
  return Status(StatusCode::kIoError, "disk " + disk.path + " has failed: " + failure.message());
}

// Not kIoError, which tells the master that the replica is gone.
Status DiskSet::HangOf(uint32_t index) const {
  const Disk& disk = slots_[index].disk;
  const uint64_t hung_ms = disk.store && !disk.store->failed() ? disk.store->hung_ms() : 0;
  if (hung_ms == 0) return Status::Ok();
  return Status(StatusCode::kUnavailable, "disk " + disk.path + " is hung: a write has not returned for " +
                                              std::to_string(hung_ms / 1000) + " s; check the device");
}

Status DiskSet::CheckResponsive(ChunkId chunk) const {
  const int disk = Locate(chunk);
  return disk < 0 ? Status::Ok() : HangOf(static_cast<uint32_t>(disk));
}

Result<ChunkStore*> DiskSet::FindResponsive(ChunkId chunk) const {
  Result<ChunkStore*> store = Find(chunk);
  if (store.ok() && (*store)->hung_ms() != 0) CAIRN_RETURN_IF_ERROR(CheckResponsive(chunk));
  return store;
}

int DiskSet::Locate(ChunkId chunk) const {
  if (slots_.size() == 1) return 0;
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mu);
  return shard.disk_of.Find(chunk);
}

Result<uint32_t> DiskSet::Route(ChunkId chunk, Absent absent) {
  if (absent == Absent::kPlace) {
    if (!chunk) return Status(StatusCode::kInvalidArgument, "a begin names no chunk");
    return LocateOrPlace(chunk, /*replace_failed=*/false);
  }
  const int disk = chunk ? Locate(chunk) : -1;  // clients probe a server by asking for chunk 0
  if (disk < 0) return Status(StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not here");
  return static_cast<uint32_t>(disk);
}

uint64_t DiskSet::UsualChunkBytes() const {
  std::lock_guard lock(usage_mu_);
  uint64_t bytes = 0, chunks = 0;
  for (const Slot& slot : slots_) {
    bytes += slot.usage.used_bytes;
    chunks += slot.usage.chunks;
  }
  return std::max<uint64_t>(kBlockBytes, bytes / std::max<uint64_t>(1, chunks));
}

StoreUsage DiskSet::ExpectedUsage(uint32_t disk, uint64_t usual_bytes) const {
  std::lock_guard lock(usage_mu_);
  StoreUsage usage = slots_[disk].usage;
  const uint64_t placed_bytes = slots_[disk].placed * usual_bytes;
  usage.used_bytes += placed_bytes;
  usage.free_bytes -= std::min(usage.free_bytes, placed_bytes);
  return usage;
}

size_t DiskSet::ChunksBeingWritten(uint32_t disk) const {
  const size_t queued = queue(disk).depth().chunks;
  std::lock_guard lock(usage_mu_);
  return queued + slots_[disk].incoming.size();
}

void DiskSet::NoteIncoming(ChunkId chunk, const ChunkStore* store) {
  std::lock_guard lock(usage_mu_);
  for (Slot& slot : slots_) {
    slot.incoming.erase(chunk);
    if (store != nullptr && slot.disk.store.get() == store) slot.incoming.insert(chunk);
  }
}

Result<uint32_t> DiskSet::DiskForNewChunk() const {
  const uint64_t usual_bytes = UsualChunkBytes();
  int best = -1;
  StoreUsage best_usage;
  std::pair<bool, size_t> best_rank;
  Status failure;
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    if (failure = FailureOf(i); !failure.ok()) continue;
    if (failure = HangOf(i); !failure.ok()) continue;
    const StoreUsage usage = ExpectedUsage(i, usual_bytes);
    // A draining disk is better than none. Nearly full ones come after busy ones, and are compared by their space alone.
    const bool nearly_full = usage.free_bytes <= 2 * usage.reserve_bytes + usage.total_bytes / 32;
    const std::pair<bool, size_t> rank(draining(i), nearly_full ? SIZE_MAX : ChunksBeingWritten(i));
    bool better = best < 0;
    if (!better && rank != best_rank) {
      better = rank < best_rank;
    } else if (!better) {
      // Directories on one file system have the same free space: then the chunks are shared out by what each holds.
      const std::string& file_system = slots_[i].disk.file_system_id;
      better = !file_system.empty() && file_system == slots_[static_cast<size_t>(best)].disk.file_system_id
                   ? usage.used_bytes < best_usage.used_bytes
                   : usage.free_bytes > best_usage.free_bytes;
    }
    if (!better) continue;
    best = static_cast<int>(i);
    best_usage = usage;
    best_rank = rank;
  }
  if (best < 0) return failure;
  return static_cast<uint32_t>(best);
}

Result<uint32_t> DiskSet::LocateOrPlace(ChunkId chunk, bool replace_failed) {
  if (slots_.size() == 1) return uint32_t{0};
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mu);
  const int found = shard.disk_of.Find(chunk);
  if (found >= 0 && (!replace_failed || FailureOf(static_cast<uint32_t>(found)).ok())) return static_cast<uint32_t>(found);
  if (shard.moving.contains(chunk)) {
    return Status(StatusCode::kBusy, "chunk " + ToString(chunk) + " was being copied from the disk that failed; try again");
  }
  CAIRN_ASSIGN_OR_RETURN(const uint32_t disk, DiskForNewChunk());
  shard.disk_of.Set(chunk, disk);
  std::lock_guard count(usage_mu_);
  ++slots_[disk].placed;
  return disk;
}

Result<ChunkStore*> DiskSet::Find(ChunkId chunk) const {
  const int disk = Locate(chunk);
  if (disk < 0) return Status(StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not here");
  CAIRN_RETURN_IF_ERROR(FailureOf(static_cast<uint32_t>(disk)));
  return slots_[static_cast<size_t>(disk)].disk.store.get();
}

Result<ChunkStore*> DiskSet::FindOrPlace(ChunkId chunk, bool replace_failed) {
  if (awaits_master_.load(std::memory_order_acquire)) {
    ReplicaInfo info;
    const Result<ChunkStore*> present = Find(chunk);
    if (!present.ok() && present.status().code() != StatusCode::kUnknownChunk) return present;
    if (!present.ok() || !(*present)->Query(chunk, &info).ok()) {
      return Status(StatusCode::kUnavailable,
                    "chunk " + ToString(chunk) + " is not here, and since this server started the master has not confirmed yet that all "
                    "of its disks are");
    }
  }
  CAIRN_ASSIGN_OR_RETURN(const uint32_t disk, LocateOrPlace(chunk, replace_failed));
  CAIRN_RETURN_IF_ERROR(FailureOf(disk));
  CAIRN_RETURN_IF_ERROR(HangOf(disk));
  return slots_[disk].disk.store.get();
}

Status DiskSet::Mutate(const wire::MutateRequest& request, std::span<const std::byte> data,
                       ReplicaInfo* info) {
  const ChunkId chunk = request.mutation.chunk;
  const auto held = Hold(chunk);
  // Without a begin an absent replica refuses: no disk needs to be chosen for that.
  Result<ChunkStore*> store = request.mutation.begin ? FindOrPlace(chunk) : FindResponsive(chunk);
  if (!store.ok()) {
    info->chunk = chunk;
    return store.status();
  }
  return (*store)->Mutate(request, data, info);
}

Status DiskSet::Begin(ChunkId chunk, Epoch epoch, Stamp base, ReplicaInfo* info) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindOrPlace(chunk));
  return store->Begin(chunk, epoch, base, info);
}

Status DiskSet::Fence(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindOrPlace(chunk));
  return store->Fence(chunk, epoch, info);
}

Status DiskSet::Seal(ChunkId chunk, Stamp stamp, ReplicaInfo* info) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->Seal(chunk, stamp, info);
}

void DiskSet::SealAll(std::span<const wire::SealItem> items, std::span<wire::ReplicaItem> results) {
  if (slots_.size() == 1) {
    const Status failure = HangOf(0).ok() ? FailureOf(0) : HangOf(0);
    if (failure.ok()) return slots_[0].disk.store->SealAll(items, results);
    for (wire::ReplicaItem& result : results) result.status = failure;
    return;
  }
  std::set<Shard*> shards;  // each is held once, in one order
  for (const wire::SealItem& item : items) shards.insert(&ShardOf(item.chunk));
  std::vector<std::shared_lock<std::shared_mutex>> held;
  for (Shard* shard : shards) held.emplace_back(shard->switching);
  std::map<ChunkStore*, std::vector<size_t>> by_store;
  for (size_t i = 0; i < items.size(); ++i) {
    const Result<ChunkStore*> store = FindResponsive(items[i].chunk);
    if (store.ok()) {
      by_store[*store].push_back(i);
    } else {
      results[i].status = store.status();
    }
  }
  for (const auto& [store, places] : by_store) {
    std::vector<wire::SealItem> asked;
    for (size_t i : places) asked.push_back(items[i]);
    std::vector<wire::ReplicaItem> answers(asked.size());
    store->SealAll(asked, answers);
    for (size_t i = 0; i < places.size(); ++i) results[places[i]] = std::move(answers[i]);
  }
}

Status DiskSet::PrepareDelete(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindOrPlace(chunk));
  return store->PrepareDelete(chunk, epoch, info);
}

Status DiskSet::AbortDelete(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindOrPlace(chunk));
  return store->AbortDelete(chunk, epoch, info);
}

Status DiskSet::Erase(ChunkId chunk, Epoch epoch, bool quarantine) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  CAIRN_RETURN_IF_ERROR(store->Erase(chunk, epoch, quarantine));
  const auto gone = [&] {
    ReplicaInfo info;
    return store->Query(chunk, &info).code() == StatusCode::kUnknownChunk && !store->InQuarantine(chunk);
  };
  // Event loops take the shard's lock: the first look brings the index's blocks into memory without it.
  if (slots_.size() > 1 && gone()) {
    Shard& shard = ShardOf(chunk);
    std::lock_guard lock(shard.mu);
    // Whoever begins it anew meanwhile is served by the disk that is recorded here: only forget what is gone.
    if (gone()) shard.disk_of.Erase(chunk);
  }
  return Status::Ok();
}

Status DiskSet::Unquarantine(ChunkId chunk) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->Unquarantine(chunk);
}

Result<std::vector<QuarantinedReplica>> DiskSet::ListQuarantine(ChunkId after, size_t limit) const {
  std::vector<QuarantinedReplica> list;
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    if (!FailureOf(i).ok()) continue;
    CAIRN_RETURN_IF_ERROR(HangOf(i));
    CAIRN_ASSIGN_OR_RETURN(const auto of_disk, slots_[i].disk.store->ListQuarantine(after, limit));
    list.insert(list.end(), of_disk.begin(), of_disk.end());
  }
  std::sort(list.begin(), list.end(), [](const auto& a, const auto& b) { return a.info.chunk < b.info.chunk; });
  list.resize(std::min(list.size(), limit));
  return list;
}

Status DiskSet::Query(ChunkId chunk, ReplicaInfo* info) const {
  const auto held = Hold(chunk);
  info->chunk = chunk;
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, Find(chunk));
  return store->Query(chunk, info);
}

Result<ReadData> DiskSet::Read(const wire::ReadRequest& request, bool verify) const {
  const auto held = Hold(request.chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, Find(request.chunk));
  return store->Read(request, verify);
}

StartedRead DiskSet::StartRead(const wire::ReadRequest& request) const {
  // A switch between disks may wait for one, and so may the read-ahead that a miss in the page cache starts.
  const std::shared_lock held(ShardOf(request.chunk).switching, std::try_to_lock);
  if (!held || !CheckResponsive(request.chunk).ok()) return [this, request] { return Read(request, /*verify=*/false); };
  const Result<ChunkStore*> store = Find(request.chunk);
  if (!store.ok()) return Result<ReadData>(store.status());
  return (*store)->StartRead(request);
}

Result<std::vector<wire::Digest>> DiskSet::Digests(const wire::DigestsRequest& request,
                                                   uint64_t* chunk_length) const {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, Find(request.chunk));
  return store->Digests(request, chunk_length);
}

Result<wire::ExtentsReply> DiskSet::Extents(const wire::ExtentsRequest& request) const {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, Find(request.chunk));
  return store->Extents(request);
}

Result<uint64_t> DiskSet::AllocatedBytes(ChunkId chunk) const {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->AllocatedBytes(chunk);
}

Result<LocalMap> DiskSet::MapLocally(const wire::LocalMapRequest& request, const ChunkStore** disk) const {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, Find(request.chunk));
  *disk = store;
  return store->MapLocally(request);
}

Status DiskSet::SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindOrPlace(chunk, /*replace_failed=*/true));
  NoteIncoming(chunk, store);  // first: other syncs choose their disks while this one waits for its own
  const Status started = store->SyncStart(chunk, epoch, base, length);
  if (!started.ok()) NoteIncoming(chunk, nullptr);
  return started;
}

Status DiskSet::SyncPrepare(ChunkId chunk, const SyncPlan& plan) {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->SyncPrepare(chunk, plan);
}

Result<std::vector<PlacedBlocks>> DiskSet::Placement(ChunkId chunk, Stamp stamp) const {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->Placement(chunk, stamp);
}

Result<ReadData> DiskSet::ReadAside(const wire::ReadRequest& request) const {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(request.chunk));
  return store->ReadAside(request);
}

Status DiskSet::SyncWrite(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                          std::span<const uint32_t> checksums) {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->SyncWrite(chunk, offset, data, checksums);
}

Status DiskSet::SyncRoom(ChunkId chunk, uint64_t bytes, CopyUrgency urgency) const {
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  const StoreUsage usage = store->Usage();
  uint64_t available = usage.free_bytes + usage.reclaimable_bytes;
  if (ReplicaInfo info; store->Query(chunk, &info).ok() && info.accepted != Stamp{}) {
    // Background repair leaves most of it to recoveries, on which a delete may depend.
    available += usage.reserve_bytes / kRepairPartOfReserve / (urgency == CopyUrgency::kSomebodyWaits ? 1 : 4);
  }
  const uint64_t room = available - std::min(available, usage.reserve_bytes);
  if (bytes <= room) return Status::Ok();
  return Status(StatusCode::kNoSpace, "chunk " + ToString(chunk) + " needs " + std::to_string(bytes) +
                                          " bytes here, and its disk has " + std::to_string(room) +
                                          " above its reserve; nothing was fetched");
}

Status DiskSet::SyncFinish(ChunkId chunk, Stamp base, ReplicaInfo* info) {
  NoteIncoming(chunk, nullptr);
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->SyncFinish(chunk, base, info);
}

Status DiskSet::SyncInstall(ChunkId chunk, Stamp base) {
  NoteIncoming(chunk, nullptr);
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->SyncInstall(chunk, base);
}

void DiskSet::SyncAbandon(ChunkId chunk) {
  NoteIncoming(chunk, nullptr);
  const Result<ChunkStore*> store = Find(chunk);
  if (store.ok()) (*store)->SyncAbandon(chunk);
}

Status DiskSet::MarkCorrupt(ChunkId chunk, uint64_t offset) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->MarkCorrupt(chunk, offset);
}

Status DiskSet::MarkOutvoted(ChunkId chunk) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->MarkOutvoted(chunk);
}

Status DiskSet::TakeAsItIs(ChunkId chunk) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(ChunkStore* const store, FindResponsive(chunk));
  return store->TakeAsItIs(chunk);
}

std::shared_lock<std::shared_mutex> DiskSet::Hold(ChunkId chunk) const {
  if (slots_.size() == 1) return {};
  return std::shared_lock(ShardOf(chunk).switching);
}

void DiskSet::SetDraining(const std::set<Uuid>& disks) {
  std::lock_guard lock(usage_mu_);
  for (Slot& slot : slots_) {
    slot.draining = slot.disk.store && disks.contains(slot.disk.store->identity().disk);
    if (!slot.draining) slot.drain_note.clear();
  }
}

void DiskSet::NoteDrain(size_t disk, const std::string& note) {
  std::lock_guard lock(usage_mu_);
  slots_[disk].drain_note = slots_[disk].draining ? note : std::string();
}

void DiskSet::NoteScrub(const ChunkStore* disk, const ScrubRecord& record, const ScrubOutlook& outlook) {
  std::lock_guard lock(usage_mu_);
  for (Slot& slot : slots_) {
    if (slot.disk.store.get() != disk) continue;
    slot.scrub = record;
    slot.scrub_outlook = outlook;
  }
}

bool DiskSet::draining(size_t disk) const {
  std::lock_guard lock(usage_mu_);
  return slots_[disk].draining;
}

bool DiskSet::MayHaveForgottenSince(Epoch since) const {
  return std::any_of(slots_.begin(), slots_.end(), [since](const Slot& slot) {
    const ChunkStore* store = slot.disk.store.get();
    return store == nullptr || store->failed() || store->amnesic() || store->epoch_floor() > since;
  });
}

Status DiskSet::ForEach(const std::function<bool(const ReplicaInfo&)>& visit) const {
  const std::shared_lock nothing_moves(listing_);
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    if (!FailureOf(i).ok()) continue;
    bool go_on = true;
    const Status listed = slots_[i].disk.store->ForEach([&](const ReplicaInfo& info) {
      if (slots_.size() > 1 && Locate(info.chunk) != static_cast<int>(i))
        return true;  // superseded on another disk
      go_on = visit(info);
      return go_on;
    });
    // A disk that fails while it is read is like one that had failed before: whoever hears of that asks for what it held.
    if (!listed.ok() && FailureOf(i).ok()) return listed;
    if (!go_on) break;
  }
  return Status::Ok();
}

Result<std::vector<ReplicaInfo>> DiskSet::List(ChunkId after, size_t limit, ChunkId through) const {
  const std::shared_lock nothing_moves(listing_);
  std::vector<ReplicaInfo> list;
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    if (!FailureOf(i).ok()) continue;
    CAIRN_RETURN_IF_ERROR(HangOf(i));
    size_t left = limit;
    if (left == 0) break;
    CAIRN_RETURN_IF_ERROR(slots_[i].disk.store->ForEachAfter(after, [&](const ReplicaInfo& info) {
      if (info.chunk > through) return false;
      if (slots_.size() > 1 && Locate(info.chunk) != static_cast<int>(i)) return true;  // superseded on another disk
      list.push_back(info);
      return --left != 0;
    }));
  }
  std::sort(list.begin(), list.end(), [](const ReplicaInfo& a, const ReplicaInfo& b) { return a.chunk < b.chunk; });
  list.resize(std::min(list.size(), limit));
  return list;
}

void DiskSet::Flush(std::span<const ChunkId> chunks, FlushDone done) {
  std::map<uint32_t, std::vector<size_t>> by_disk;
  for (size_t i = 0; i < chunks.size(); ++i) {
    const int disk = Locate(chunks[i]);
    // Of a chunk that is unknown, or whose disk could not be opened, every other answer says so.
    if (disk >= 0 && slots_[static_cast<size_t>(disk)].flusher) by_disk[static_cast<uint32_t>(disk)].push_back(i);
  }
  FlushDisks(std::move(by_disk), chunks.size(), std::move(done));
}

void DiskSet::FlushAll(FlushDone done) {
  std::map<uint32_t, std::vector<size_t>> by_disk;
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    if (FailureOf(i).ok()) by_disk[i] = {i};
  }
  FlushDisks(std::move(by_disk), slots_.size(), std::move(done));
}

void DiskSet::FlushDisks(std::map<uint32_t, std::vector<size_t>> by_disk, size_t results, FlushDone done) {
  struct Join {
    std::mutex mu;
    size_t left;
    std::vector<Status> results;
    FlushDone done;
  };
  auto join = std::make_shared<Join>();
  join->results.resize(results);
  std::erase_if(by_disk, [&](const auto& item) {
    const Status hang = HangOf(item.first);
    for (size_t i : item.second) join->results[i] = hang;
    return !hang.ok();
  });
  join->left = by_disk.size();
  join->done = std::move(done);
  if (by_disk.empty()) return join->done(join->results);
  for (auto& [disk, places] : by_disk) {
    slots_[disk].flusher->Flush([join, places = std::move(places)](const Status& status) {
      {
        std::lock_guard lock(join->mu);
        for (size_t i : places) join->results[i] = status;
        if (--join->left > 0) return;
      }
      join->done(join->results);
    });
  }
}

std::vector<Status> DiskSet::FlushAndWait(std::span<const ChunkId> chunks) {
  std::promise<std::vector<Status>> promise;
  Flush(chunks, [&](std::span<const Status> results) { promise.set_value({results.begin(), results.end()}); });
  return promise.get_future().get();
}

std::vector<std::pair<std::string, ChunkStore*>> DiskSet::named_stores() const {
  std::vector<std::pair<std::string, ChunkStore*>> result;
  for (const Slot& slot : slots_) {
    if (slot.disk.store) result.emplace_back(slot.disk.path, slot.disk.store.get());
  }
  return result;
}

std::vector<std::string> DiskSet::WorkingDirectories() const {
  std::vector<std::string> directories;
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    if (FailureOf(i).ok()) directories.push_back(slots_[i].disk.path);
  }
  return directories;
}

std::vector<ChunkStore*> DiskSet::stores() const {
  std::vector<ChunkStore*> result;
  for (const auto& [path, store] : named_stores()) result.push_back(store);
  return result;
}

}  // namespace cairn::chunkserver
