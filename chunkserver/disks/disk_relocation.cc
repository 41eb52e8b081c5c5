// The part of DiskSet that moves between disks (replica_move.h) rest on.
#include <algorithm>
#include <chrono>
#include <utility>

#include "chunkserver/disks/disk_set.h"
#include "chunkserver/disks/move_batches.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

using replication::ReplicaInfo;

// For so long a write waits for a move of its chunk, whose target may hang.
constexpr std::chrono::seconds kPatienceWithMove{2};
constexpr uint64_t kCheckedBytesAtATime = 32 << 20;

// Two disks may have brought the last two copies of a chunk, and the one that is served may have rotted unnoticed.
bool ReadsAsWellAs(ChunkStore& served, const ReplicaInfo& other, uint64_t* read_bytes) {
  constexpr uint32_t kStepBytes = 1 << 20;
  ReplicaInfo info;
  if (other.corrupt || served.InQuarantine(other.chunk)) return true;
  if (!served.Query(other.chunk, &info).ok() || info.corrupt) return false;
  if (info.accepted.seq != other.accepted.seq) return true;  // the other one is no substitute
  for (uint64_t offset = 0; offset < info.length; offset += kStepBytes) {
    const auto length = static_cast<uint32_t>(std::min<uint64_t>(kStepBytes, info.length - offset));
    *read_bytes += std::max(length, kStepBytes / 16);  // a small read costs a seek
    const Status read = served.Read({other.chunk, info.accepted, /*exact=*/true, offset, length}, /*verify=*/true).status();
    if (read.code() == StatusCode::kCorrupt) (void)served.MarkCorrupt(other.chunk, offset);
    if (!read.ok()) return false;
  }
  return true;
}

}  // namespace

std::vector<ChunkId> DiskSet::ChunksOn(size_t disk, size_t limit, ChunkId after) const {
  std::vector<ChunkId> chunks;
  const Result<StorePtr> store = Working(disk);
  if (!store.ok()) return chunks;
  const Status listed = (*store)->ForEachAfter(after, [&](const ReplicaInfo& info) {
    chunks.push_back(info.chunk);
    return chunks.size() < limit;
  });
  if (!listed.ok()) CAIRN_LOG(Warning, "listing the chunks of {}: {}", path(disk), listed.message());
  return chunks;
}

std::optional<DiskSet::Relative> DiskSet::NearestRelative(ChunkId chunk, ChunkId family,
                                                          const std::function<bool(const Relative&)>& eligible) const {
  const auto distance = [chunk](const ReplicaInfo& info) {
    return std::pair(IsBeingWritten(info),
                     std::max(chunk, info.chunk).value() - std::min(chunk, info.chunk).value());
  };
  std::map<uint32_t, uint64_t> rooms;
  uint64_t most_room = 0;
  for (uint32_t disk = 0; family && disk < count(); ++disk) {
    if (!TakesChunks(disk)) continue;
    const StoreUsage usage = ExpectedUsage(disk, 0);
    rooms[disk] = std::max(usage.free_bytes + usage.reclaimable_bytes, usage.reserve_bytes) - usage.reserve_bytes;
    most_room = std::max(most_room, rooms[disk]);
  }
  std::optional<Relative> nearest;
  for (const auto& [disk, room] : rooms) {
    const StorePtr store = StoreAt(disk);
    for (const ReplicaInfo& info : store ? store->Lenders(family) : std::vector<ReplicaInfo>()) {
      const bool full = room <= info.length / 8 && most_room > info.length;
      if (full || info.chunk == chunk || Locate(info.chunk) != static_cast<int>(disk) || !eligible({disk, info})) continue;
      if (!nearest || distance(info) < distance(nearest->info)) nearest = {disk, info};
    }
  }
  return nearest;
}

std::optional<ReplicaInfo> DiskSet::PlaceWithRelative(ChunkId chunk, ChunkId family, ChunkId only) {
  const int own = Locate(chunk);
  const bool placed = own >= 0 && FailureOf(static_cast<uint32_t>(own)).ok();
  const auto relative = NearestRelative(chunk, family, [&](const Relative& each) {
    return (!placed || static_cast<int>(each.disk) == own) && (!only || each.info.chunk == only);
  });
  if (!relative) return std::nullopt;
  if (placed) return relative->info;
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mu);
  const int now = shard.disk_of.Find(chunk);
  if (now != own || shard.moving.contains(chunk) || awaits_master_.load(std::memory_order_acquire)) return std::nullopt;
  shard.disk_of.Set(chunk, relative->disk);
  return relative->info;
}

DiskSet::Moving::Moving(Shard* shard, ChunkId chunk) : shard_(shard), chunk_(chunk) {
  std::lock_guard lock(shard_->mu);
  alone_ = shard_->moving.try_emplace(chunk_).second;
}

DiskSet::Moving::~Moving() {
  std::lock_guard lock(shard_->mu);
  if (alone_) shard_->moving.erase(chunk_);
  shard_->move_advanced.notify_all();
}

std::shared_lock<std::shared_mutex> DiskSet::HoldToWrite(ChunkId chunk) const {
  Shard& shard = ShardOf(chunk);
  const auto may_write = [&] { return !shard.moving.contains(chunk) || !shard.moving.at(chunk).holds_writer; };
  std::shared_lock held = Hold(chunk);
  std::unique_lock lock(shard.mu);
  if (may_write()) return held;
  held.unlock();
  if (!shard.move_advanced.wait_for(lock, kPatienceWithMove, may_write)) shard.moving.at(chunk).holds_writer = false;
  lock.unlock();
  held.lock();
  return held;
}

void DiskSet::NoteChange(ChunkId chunk, uint64_t begin, uint64_t end) const {
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mu);
  if (const auto move = shard.moving.find(chunk); move != shard.moving.end()) move->second.changed.Add(begin, end);
}

Status DiskSet::EraseOld(ChunkId chunk, size_t disk, const ReplicaInfo& old) {
  // Without one that is served the chunk was erased, and this copy has to follow.
  const Result<StorePtr> serving = Find(chunk);
  if (serving.code() != StatusCode::kUnknownChunk) CAIRN_RETURN_IF_ERROR(serving.status());
  if (serving.ok() && !(*serving)->InQuarantine(chunk)) {
    const ChunkStore& store = **serving;
    ReplicaInfo now;
    if (store.amnesic() || !store.Query(chunk, &now).ok() || now.corrupt || now.durable < old.accepted)
      return {StatusCode::kBusy, "the copy that is served instead is damaged, or not known to be on disk"};
  }
  CAIRN_ASSIGN_OR_RETURN(const StorePtr store, Working(disk));
  return store->Erase(chunk, old.promised, /*quarantine=*/false);
}

void DiskSet::EraseSuperseded(size_t limit) {
  if (awaits_master_.load(std::memory_order_acquire)) return;
  uint64_t read_bytes = 0;
  for (size_t left = std::min(limit, superseded_.size()); left > 0 && read_bytes < kCheckedBytesAtATime; --left) {
    const auto [chunk, disk] = superseded_.front();
    superseded_.pop_front();
    const Moving moving(&ShardOf(chunk), chunk);
    ReplicaInfo old;
    if (Locate(chunk) == static_cast<int>(disk) || !FailureOf(disk).ok() || !StoreAt(disk)->Query(chunk, &old).ok()) continue;
    const Result<StorePtr> served = Find(chunk);
    const bool needed = !moving.alone() || (served.ok() && !ReadsAsWellAs(**served, old, &read_bytes));
    if ((needed || !EraseOld(chunk, disk, old).ok()) && FailureOf(disk).ok()) superseded_.push_back({chunk, disk});
  }
}

std::vector<Status> DiskSet::MoveToClass(std::span<const ChunkId> chunks, size_t from, const std::string& storage_class, MoveOptions options) {
  for (const ChunkId chunk : chunks) classes_.Expect(chunk, storage_class);  // TakeClass replaces it if the class changes meanwhile
  options.allowed = [&](uint32_t disk) { return HasTag(tags(disk), storage_class) && !IsNearlyFull(ExpectedUsage(disk, 0)); };
  std::vector<Status> results = Relocate(chunks, from, options);
  for (size_t i = 0; i < chunks.size(); ++i) {
    if (results[i].ok()) TakeClass(chunks[i], classes_.Expected(chunks[i]));
    if (results[i].code() == StatusCode::kUnknownChunk && std::cmp_equal(Locate(chunks[i]), from)) classes_.ClearMisplaced(chunks[i]);
  }
  return results;
}

bool DiskSet::Overflow(ChunkId chunk) {
  const int from = Locate(chunk);
  if (from < 0) return false;
  std::map<int, std::set<uint32_t>> choices;  // the same tags first, a draining disk last
  for (uint32_t disk = 0; disk < count(); ++disk) {
    const Result<StorePtr> store = Working(disk);
    if (std::cmp_equal(disk, from) || !store.ok() || !HangOf(disk).ok()) continue;
    const StoreUsage usage = (*store)->Usage();
    if (IsNearlyFull(usage) || (draining(disk) && usage.chunks == 0)) continue;
    choices[draining(disk) ? 2 : tags(disk) == tags(from) ? 0 : 1].insert(disk);
  }
  if (choices.empty()) return false;
  {
    Shard& shard = ShardOf(chunk);
    std::unique_lock lock(shard.mu);
    shard.move_advanced.wait_for(lock, kPatienceWithMove, [&] { return !shard.moving.contains(chunk); });
  }
  if (Locate(chunk) != from) return true;
  // A refused first write has left nothing. A promise gives the move something to switch over.
  if (ReplicaInfo info; Query(chunk, &info).code() == StatusCode::kUnknownChunk) {
    const StorePtr store = StoreAt(from);
    if (!store || store->InQuarantine(chunk) || !Fence(chunk, std::max(Epoch(1), store->epoch_floor()), &info).ok()) return false;
  }
  RateLimiter unlimited(0, SystemClock::Get());
  return std::ranges::any_of(choices, [&](const auto& choice) {
    const auto allowed = [&](uint32_t disk) { return choice.second.contains(disk); };
    return Relocate(chunk, from, {.limiter = &unlimited, .allowed = allowed, .purpose = MovePurpose::kWrite}).ok();
  });
}

Status DiskSet::AwaitMovable(size_t from, const MoveOptions& options) const {
  CAIRN_RETURN_IF_ERROR(HangOf(from));
  if (awaits_master_.load(std::memory_order_acquire) || (options.purpose == MovePurpose::kBackground && !move_targets_.knows_trash_margin()))
    return {StatusCode::kBusy, "the master has not confirmed the disks yet"};
  for (int tries = 0; tries < 100; ++tries) {
    if (options.limiter->stopped()) return {StatusCode::kCancelled, "the chunkserver is shutting down"};
    if (const std::lock_guard turn(tries_listing_); std::unique_lock(listing_, std::try_to_lock).owns_lock()) return Status::Ok();
    options.limiter->Sleep(10 * kNanosPerMilli);
  }
  return {StatusCode::kBusy, "the chunks are being listed"};
}

std::vector<Status> DiskSet::Relocate(std::span<const ChunkId> chunks, size_t from, const MoveOptions& options) {
  return MoveBatches(this, chunks, static_cast<uint32_t>(from), options).Run();
}

}  // namespace cairn::chunkserver
