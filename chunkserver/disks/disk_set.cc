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

// A sync may have given the chunk another disk already, and be reading the old copy to fill it.
static bool MayBeOnReadOnlyDisk(StatusCode code) {
  return code == StatusCode::kIoError || code == StatusCode::kStaleReplica || code == StatusCode::kUnknownChunk;
}

DiskSet::DiskSet(std::vector<Disk> disks) : tracks_locations_(disks.size() > 1) {
  for (Disk& disk : disks) Append(std::move(disk));
}

DiskSet::~DiskSet() { Quiesce(); }  // whoever waits for a flush looks at chunks of all disks when it ends

DiskSet::Shard& DiskSet::ShardOf(ChunkId chunk) const {
  return shards_[std::hash<ChunkId>()(chunk) >> 32 & (kShards - 1)];
}

Status DiskSet::CheckResponsive(ChunkId chunk) const {
  const int disk = Locate(chunk);
  return disk < 0 ? Status::Ok() : HangOf(static_cast<uint32_t>(disk));
}

Result<StorePtr> DiskSet::FindResponsive(ChunkId chunk) const {
  Result<StorePtr> store = Find(chunk);
  if (store.ok() && (*store)->hung_ms() != 0) CAIRN_RETURN_IF_ERROR(CheckResponsive(chunk));
  return store;
}

int DiskSet::Locate(ChunkId chunk) const {
  if (count() == 1) return 0;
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

Result<uint32_t> DiskSet::LocateOrPlace(ChunkId chunk, bool replace_failed) {
  if (!tracks_locations_) return uint32_t{0};
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mu);
  const int found = shard.disk_of.Find(chunk);
  if (found >= 0 && (!replace_failed || FailureOf(static_cast<uint32_t>(found)).ok())) return static_cast<uint32_t>(found);
  if (shard.moving.contains(chunk)) {
    return Status(StatusCode::kBusy, "chunk " + ToString(chunk) + " was being copied from the disk that failed; try again");
  }
  const std::string storage_class = classes_.Expected(chunk);
  CAIRN_ASSIGN_OR_RETURN(const uint32_t disk, DiskForNewChunk(storage_class));
  shard.disk_of.Set(chunk, disk);
  if (!storage_class.empty()) JudgePlace(chunk, disk, storage_class);
  return disk;
}

void DiskSet::TakeClass(ChunkId chunk, const std::string& storage_class) {
  if (count() == 1) return;
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mu);
  const int disk = shard.disk_of.Find(chunk);
  const bool present = disk >= 0 && FailureOf(static_cast<uint32_t>(disk)).ok();
  if (!present || shard.moving.contains(chunk) || !classes_.Expected(chunk).empty()) classes_.Expect(chunk, storage_class);
  if (present) JudgePlace(chunk, static_cast<uint32_t>(disk), storage_class);
}

void DiskSet::JudgePlace(ChunkId chunk, uint32_t disk, const std::string& storage_class) {
  // A drain knows no classes, so by itself it moves chunks only to disks with the same tags.
  bool stuck = draining(disk);
  for (uint32_t other = 0; stuck && other < count(); ++other) stuck = !TakesChunks(other) || tags(other) != tags(disk);
  if (stuck || !HasTag(tags(disk), storage_class)) {
    classes_.SetMisplaced(chunk, storage_class);
  } else {
    classes_.ClearMisplaced(chunk);
  }
}

Result<StorePtr> DiskSet::Find(ChunkId chunk) const {
  const int disk = Locate(chunk);
  if (disk < 0) return Status(StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not here");
  return Working(static_cast<size_t>(disk));
}

Result<StorePtr> DiskSet::FindOrPlace(ChunkId chunk, bool replace_failed) {
  if (awaits_master_.load(std::memory_order_acquire)) {
    ReplicaInfo info;
    const Result<StorePtr> present = Find(chunk);
    if (!present.ok() && present.status().code() != StatusCode::kUnknownChunk) return present;
    if (!present.ok() || !(*present)->Query(chunk, &info).ok()) {
      return Status(StatusCode::kUnavailable,
                    "chunk " + ToString(chunk) + " is not here, and since this server started the master has not confirmed yet that all "
                    "of its disks are");
    }
  }
  CAIRN_ASSIGN_OR_RETURN(const uint32_t disk, LocateOrPlace(chunk, replace_failed));
  CAIRN_RETURN_IF_ERROR(HangOf(disk));
  return Working(disk);
}

Status DiskSet::Mutate(const wire::MutateRequest& request, std::span<const std::byte> data,
                       ReplicaInfo* info) {
  const Status status = MutateInPlace(request, data, info);
  return status.code() == StatusCode::kNoSpace && Overflow(request.mutation.chunk) ? MutateInPlace(request, data, info) : status;
}

Status DiskSet::MutateInPlace(const wire::MutateRequest& request, std::span<const std::byte> data, ReplicaInfo* info) {
  const ChunkId chunk = request.mutation.chunk;
  const auto held = HoldToWrite(chunk);
  // Without a begin an absent replica refuses: no disk needs to be chosen for that.
  Result<StorePtr> store = request.mutation.begin ? FindOrPlace(chunk) : FindResponsive(chunk);
  if (!store.ok()) {
    info->chunk = chunk;
    return store.status();
  }
  const Status status = (*store)->Mutate(request, data, info);
  const replication::Mutation& change = request.mutation;
  NoteChange(chunk, change.offset, change.kind == replication::MutationKind::kTruncate ? ChangedBlocks::kToTheEnd : change.offset + change.length);
  return status;
}

Status DiskSet::Begin(ChunkId chunk, Epoch epoch, Stamp base, ReplicaInfo* info) {
  const auto held = HoldToWrite(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindOrPlace(chunk));
  return store->Begin(chunk, epoch, base, info);
}

Status DiskSet::Fence(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindOrPlace(chunk));
  return store->Fence(chunk, epoch, info);
}

Status DiskSet::Seal(ChunkId chunk, Stamp stamp, ReplicaInfo* info) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  return store->Seal(chunk, stamp, info);
}

void DiskSet::SealAll(std::span<const wire::SealItem> items, std::span<wire::ReplicaItem> results) {
  if (const auto not_tracked_meanwhile = Hold(ChunkId{}); !tracks_locations_) {
    const Result<StorePtr> store = FindResponsive(ChunkId{});
    if (store.ok()) return (*store)->SealAll(items, results);
    for (wire::ReplicaItem& result : results) result.status = store.status();
    return;
  }
  std::set<Shard*> shards;  // each is held once, in one order
  for (const wire::SealItem& item : items) shards.insert(&ShardOf(item.chunk));
  std::vector<std::shared_lock<std::shared_mutex>> held;
  for (Shard* shard : shards) held.emplace_back(shard->switching);
  std::map<StorePtr, std::vector<size_t>> by_store;
  for (size_t i = 0; i < items.size(); ++i) {
    const Result<StorePtr> store = FindResponsive(items[i].chunk);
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
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindOrPlace(chunk));
  return store->PrepareDelete(chunk, epoch, info);
}

Status DiskSet::AbortDelete(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindOrPlace(chunk));
  return store->AbortDelete(chunk, epoch, info);
}

Status DiskSet::Erase(ChunkId chunk, Epoch epoch, bool quarantine) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  CAIRN_RETURN_IF_ERROR(store->Erase(chunk, epoch, quarantine));
  NoteChange(chunk);
  const auto gone = [&] {
    ReplicaInfo info;
    return store->Query(chunk, &info).code() == StatusCode::kUnknownChunk && !store->InQuarantine(chunk);
  };
  // Event loops take the shard's lock: the first look brings the index's blocks into memory without it.
  classes_.ClearMisplaced(chunk);
  if (tracks_locations_ && gone()) {
    Shard& shard = ShardOf(chunk);
    std::lock_guard lock(shard.mu);
    // Whoever begins it anew meanwhile is served by the disk that is recorded here: only forget what is gone.
    if (gone()) shard.disk_of.Erase(chunk);
  }
  return Status::Ok();
}

Status DiskSet::Unquarantine(ChunkId chunk) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  return store->Unquarantine(chunk);
}

Result<std::vector<QuarantinedReplica>> DiskSet::ListQuarantine(ChunkId after, size_t limit) const {
  std::vector<QuarantinedReplica> list;
  for (uint32_t i = 0; i < count(); ++i) {
    const Result<StorePtr> store = Working(i);
    if (!store.ok()) continue;
    CAIRN_RETURN_IF_ERROR(HangOf(i));
    CAIRN_ASSIGN_OR_RETURN(const auto of_disk, (*store)->ListQuarantine(after, limit));
    list.insert(list.end(), of_disk.begin(), of_disk.end());
  }
  std::sort(list.begin(), list.end(), [](const auto& a, const auto& b) { return a.info.chunk < b.info.chunk; });
  list.resize(std::min(list.size(), limit));
  return list;
}

Status DiskSet::Query(ChunkId chunk, ReplicaInfo* info) const {
  const auto held = Hold(chunk);
  info->chunk = chunk;
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, Find(chunk));
  return store->Query(chunk, info);
}

std::optional<ReplicaInfo> DiskSet::ReadOnlyReplica(ChunkId chunk) const {
  std::optional<ReplicaInfo> best;
  const int own = Locate(chunk);
  if (own < 0) return best;
  for (const StorePtr& store : ReadOnlyStores()) {
    ReplicaInfo info{.chunk = chunk};
    const Status known = store->Query(chunk, &info);
    const bool absent = known.code() == StatusCode::kUnknownChunk && store == StoreAt(static_cast<size_t>(own)) && !store->InQuarantine(chunk);
    if ((known.ok() || absent) && (!best || info.accepted > best->accepted)) best = info;
  }
  if (!best) return best;
  ReplicaInfo working;
  const Status known = Query(chunk, &working);
  if (known.ok() && working.accepted >= best->accepted) return std::nullopt;
  // A disk that cannot be read at all may have a later copy.
  const StorePtr store = StoreAt(static_cast<size_t>(own));
  if (!store || (store->failed() && !store->read_only())) return std::nullopt;
  best->read_only = true;
  return best;
}

template <typename Reading>
std::invoke_result_t<Reading, ChunkStore&> DiskSet::ReadAnywhere(ChunkId chunk, const Reading& read) const {
  const Result<StorePtr> own = Find(chunk);
  auto result = own.ok() ? read(**own) : own.status();
  if (!MayBeOnReadOnlyDisk(result.code()) || Locate(chunk) < 0) return result;
  for (const StorePtr& store : ReadOnlyStores()) {
    if (auto other = read(*store); !MayBeOnReadOnlyDisk(other.code())) return other;
  }
  return result;
}

Result<ReadData> DiskSet::Read(const wire::ReadRequest& request, bool verify) const {
  const auto held = Hold(request.chunk);
  return ReadAnywhere(request.chunk, [&](ChunkStore& store) {
    // No scrub visits a read-only disk, and the master must not count on a copy that is bad.
    Result<ReadData> read = store.Read(request, verify || store.read_only());
    if (read.code() == StatusCode::kCorrupt && store.read_only()) (void)store.MarkCorrupt(request.chunk, request.offset);
    return read;
  });
}

StartedRead DiskSet::StartRead(const wire::ReadRequest& request) const {
  // A switch between disks may wait for one, and so may the read-ahead that a miss in the page cache starts.
  const std::shared_lock held(ShardOf(request.chunk).switching, std::try_to_lock);
  if (!held || !CheckResponsive(request.chunk).ok()) return [this, request] { return Read(request, /*verify=*/false); };
  const Result<StorePtr> store = Find(request.chunk);
  if (store.code() == StatusCode::kUnknownChunk) return Result<ReadData>(store.status());
  StartedRead started = store.ok() ? (*store)->StartRead(request) : Result<ReadData>(store.status());
  if (started.index() == 0 && MayBeOnReadOnlyDisk(std::get<0>(started).code()) && !ReadOnlyStores().empty())
    return [this, request] { return Read(request, /*verify=*/false); };
  if (started.index() == 0) return started;
  // In this order, so that the read's pins go before its store can.
  return [this, request, rest = std::pair(*store, std::get<1>(std::move(started)))] {
    Result<ReadData> read = rest.second();
    if (MayBeOnReadOnlyDisk(read.code()) && !ReadOnlyStores().empty()) return Read(request, /*verify=*/false);
    return read;
  };
}

Result<std::vector<wire::Digest>> DiskSet::Digests(const wire::DigestsRequest& request,
                                                   uint64_t* chunk_length) const {
  return ReadAnywhere(request.chunk, [&](ChunkStore& store) { return store.Digests(request, chunk_length); });
}

Result<wire::ExtentsReply> DiskSet::Extents(const wire::ExtentsRequest& request) const {
  return ReadAnywhere(request.chunk, [&](ChunkStore& store) { return store.Extents(request); });
}

Result<uint64_t> DiskSet::AllocatedBytes(ChunkId chunk) const {
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  return store->AllocatedBytes(chunk);
}

Result<LocalMap> DiskSet::MapLocally(const wire::LocalMapRequest& request, const ChunkStore** disk) const {
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, Find(request.chunk));
  *disk = store.get();
  Result<LocalMap> map = store->MapLocally(request);
  if (map.ok()) map->pin = std::make_shared<std::pair<StorePtr, std::shared_ptr<const void>>>(store, std::move(map->pin));
  return map;
}

Status DiskSet::SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindOrPlace(chunk, /*replace_failed=*/true));
  NoteIncoming(chunk, Locate(chunk));  // first: other syncs choose their disks while this one waits for its own
  const Status started = store->SyncStart(chunk, epoch, base, length);
  if (!started.ok()) NoteIncoming(chunk, -1);
  return started;
}

Status DiskSet::SyncPrepare(ChunkId chunk, const SyncPlan& plan) {
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  return store->SyncPrepare(chunk, plan);
}

Result<std::vector<PlacedBlocks>> DiskSet::Placement(ChunkId chunk, Stamp stamp) const {
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  return store->Placement(chunk, stamp);
}

Result<ReadData> DiskSet::ReadAside(const wire::ReadRequest& request) const {
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(request.chunk));
  return store->ReadAside(request);
}

Status DiskSet::SyncWrite(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                          std::span<const uint32_t> checksums) {
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  return store->SyncWrite(chunk, offset, data, checksums);
}

Status DiskSet::SyncRoom(ChunkId chunk, uint64_t bytes, CopyUrgency urgency) const {
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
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
  NoteIncoming(chunk, -1);
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  const Status status = store->SyncFinish(chunk, base, info);
  NoteChange(chunk);
  return status;
}

Status DiskSet::SyncInstall(ChunkId chunk, Stamp base) {
  NoteIncoming(chunk, -1);
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  const Status status = store->SyncInstall(chunk, base);
  NoteChange(chunk);
  return status;
}

void DiskSet::SyncAbandon(ChunkId chunk) {
  NoteIncoming(chunk, -1);
  const Result<StorePtr> store = Find(chunk);
  if (store.ok()) (*store)->SyncAbandon(chunk);
}

Status DiskSet::MarkCorrupt(ChunkId chunk, uint64_t offset) {
  const auto held = Hold(chunk);
  const int disk = Locate(chunk);
  if (const StorePtr own = disk < 0 ? nullptr : StoreAt(static_cast<size_t>(disk)); own && own->read_only()) return own->MarkCorrupt(chunk, offset);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  return store->MarkCorrupt(chunk, offset);
}

Status DiskSet::MarkOutvoted(ChunkId chunk) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  return store->MarkOutvoted(chunk);
}

Status DiskSet::TakeAsItIs(ChunkId chunk) {
  const auto held = Hold(chunk);
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, FindResponsive(chunk));
  const Status status = store->TakeAsItIs(chunk);
  NoteChange(chunk);
  return status;
}

std::shared_lock<std::shared_mutex> DiskSet::Hold(ChunkId chunk) const {
  return std::shared_lock(ShardOf(chunk).switching);
}

Status DiskSet::ForEach(const std::function<bool(const ReplicaInfo&)>& visit) const {
  const std::shared_lock nothing_moves(listing_);
  for (uint32_t i = 0; i < count(); ++i) {
    const Result<StorePtr> store = Working(i);
    if (!store.ok()) continue;
    bool go_on = true;
    const Status listed = (*store)->ForEach([&](const ReplicaInfo& info) {
      if (count() > 1 && Locate(info.chunk) != static_cast<int>(i))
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
  for (uint32_t i = 0; i < count(); ++i) {
    const Result<StorePtr> store = Working(i);
    if (!store.ok()) continue;
    CAIRN_RETURN_IF_ERROR(HangOf(i));
    size_t left = limit;
    if (left == 0) break;
    CAIRN_RETURN_IF_ERROR((*store)->ForEachAfter(after, [&](const ReplicaInfo& info) {
      if (info.chunk > through) return false;
      if (count() > 1 && Locate(info.chunk) != static_cast<int>(i)) return true;  // superseded on another disk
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
    if (disk >= 0 && open_error(static_cast<size_t>(disk)).ok()) by_disk[static_cast<uint32_t>(disk)].push_back(i);
  }
  FlushDisks(by_disk, chunks.size(), std::move(done));
}

std::vector<Status> DiskSet::FlushAndWait(std::span<const ChunkId> chunks) {
  std::promise<std::vector<Status>> promise;
  Flush(chunks, [&](std::span<const Status> results) { promise.set_value({results.begin(), results.end()}); });
  return promise.get_future().get();
}

}  // namespace cairn::chunkserver
