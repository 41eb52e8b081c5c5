// A replica moves from one disk of the server to another (DiskSet::Relocate).
//
// The copy is built like that of a sync, on the other disk, under the epoch that the replica has promised, while the old one goes on
// serving. The switch happens under the shard's lock, and only if the old replica is still exactly what it was: a mutation, a fence, a
// seal or a tombstone that came meanwhile is never lost, the copy is thrown away instead. After a crash in between both are found, and
// the newer one is served (DiskSet::SettleDuplicate); equal ones are equal in bytes, too. The other one is erased a little later.
#include <algorithm>
#include <utility>

#include "chunkserver/disks/disk_set.h"
#include "common/checksum.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

using replication::ReplicaInfo;

constexpr uint32_t kPieceBytes = 1u << 20;
constexpr uint32_t kRunBytes = 64u << 10;  // holes are kept in these steps

bool AllZero(std::span<const std::byte> bytes) {
  return std::all_of(bytes.begin(), bytes.end(), [](std::byte b) { return b == std::byte{0}; });
}

bool SameState(const ReplicaInfo& a, const ReplicaInfo& b) {
  return a.promised == b.promised && a.accepted == b.accepted && a.length == b.length && a.sealed == b.sealed &&
         a.tombstone == b.tombstone && a.amnesic == b.amnesic && a.corrupt == b.corrupt;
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

Result<uint32_t> DiskSet::DiskBeside(size_t from, uint64_t bytes, const DiskFilter& allowed) const {
  int best = -1;
  uint64_t best_room = 0;
  for (uint32_t i = 0; i < count(); ++i) {
    const StorePtr store = StoreAt(i);
    if (i == from || !store || !TakesChunks(i) || !allowed(i)) continue;
    const StoreUsage usage = store->Usage();
    const uint64_t room = usage.free_bytes > usage.reserve_bytes ? usage.free_bytes - usage.reserve_bytes : 0;
    if (room > bytes && (best < 0 || room > best_room)) {
      best = static_cast<int>(i);
      best_room = room;
    }
  }
  if (best >= 0) return static_cast<uint32_t>(best);
  return Status(StatusCode::kNoSpace, "no other disk of this server" + (tags(from).empty() ? "" : " with the tags '" + tags(from) + "'") +
                                          " has " + std::to_string((bytes >> 20) + 1) +
                                          " MiB of room; add a disk, or drain the server");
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

Status DiskSet::CopyReplica(ChunkStore& from, ChunkStore& to, const ReplicaInfo& info, RateLimiter* limiter) const {
  for (uint64_t offset = 0; offset < info.length; offset += kPieceBytes) {
    const auto length = static_cast<uint32_t>(std::min<uint64_t>(kPieceBytes, info.length - offset));
    if (!limiter->Take(length)) return {StatusCode::kCancelled, "the chunkserver is shutting down"};
    CAIRN_ASSIGN_OR_RETURN(const ReadData read,
                           from.Read({info.chunk, info.accepted, /*exact=*/true, offset, length}, /*verify=*/true));
    if (read.offset != offset || read.data.size() < length)
      return {StatusCode::kBusy, "chunk " + ToString(info.chunk) + " changed while it was copied"};
    for (uint64_t at = 0; at < read.data.size(); at += kRunBytes) {
      const auto run = read.data.bytes.subspan(at, std::min<uint64_t>(kRunBytes, read.data.size() - at));
      if (AllZero(run) && !info.lineage.family) continue;  // a relative may have data there
      const std::span<const uint32_t> checksums(read.checksums);
      CAIRN_RETURN_IF_ERROR(to.SyncWrite(info.chunk, offset + at, run,
                                         checksums.subspan(at / kBlockBytes, BlocksTouched(0, run.size()))));
    }
  }
  return Status::Ok();
}

class DiskSet::Moving {
 public:
  Moving(Shard* shard, ChunkId chunk) : shard_(shard), chunk_(chunk) {
    std::lock_guard lock(shard_->mu);
    alone_ = shard_->moving.insert(chunk_).second;
  }
  ~Moving() {
    std::lock_guard lock(shard_->mu);
    if (alone_) shard_->moving.erase(chunk_);
  }
  bool alone() const { return alone_; }
  Moving(const Moving&) = delete;
  Moving& operator=(const Moving&) = delete;

 private:
  Shard* const shard_;
  const ChunkId chunk_;
  bool alone_ = false;
};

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
  for (size_t left = std::min(limit, superseded_.size()); left > 0; --left) {
    const auto [chunk, disk] = superseded_.front();
    superseded_.pop_front();
    const Moving moving(&ShardOf(chunk), chunk);
    ReplicaInfo old;
    if (Locate(chunk) == static_cast<int>(disk) || !FailureOf(disk).ok() || !StoreAt(disk)->Query(chunk, &old).ok()) continue;
    if ((!moving.alone() || !EraseOld(chunk, disk, old).ok()) && FailureOf(disk).ok()) superseded_.push_back({chunk, disk});
  }
}

bool DiskSet::HasRoom(uint32_t disk, uint64_t bytes) const {
  const StorePtr store = StoreAt(disk);
  StoreUsage usage = store ? store->Usage() : StoreUsage{};
  usage.free_bytes -= std::min(usage.free_bytes, bytes);
  return !IsNearlyFull(usage);
}

Status DiskSet::MoveToClass(ChunkId chunk, const std::string& storage_class, RateLimiter* limiter) {
  const int from = Locate(chunk);
  ReplicaInfo info;
  CAIRN_RETURN_IF_ERROR(CheckResponsive(chunk));
  if (from < 0 || !Query(chunk, &info).ok() || (HasTag(tags(from), storage_class) && !draining(from))) {
    classes_.ClearMisplaced(chunk);
    return {StatusCode::kUnknownChunk, "it is not on a wrong disk any more"};
  }
  if (IsBeingWritten(info) || IsIncoming(chunk, from)) return {StatusCode::kBusy, "it is being written"};
  CAIRN_ASSIGN_OR_RETURN(const uint64_t bytes, AllocatedBytes(chunk));
  classes_.Expect(chunk, storage_class);  // TakeClass replaces it if the class changes during the move
  const auto suits = [&](uint32_t disk) { return HasTag(tags(disk), storage_class) && HasRoom(disk, bytes); };
  CAIRN_RETURN_IF_ERROR(Relocate(chunk, from, limiter, suits));
  TakeClass(chunk, classes_.Expected(chunk));
  return Status::Ok();
}

bool DiskSet::Overflow(ChunkId chunk) {
  const int from = Locate(chunk);
  if (from < 0 || !DiskBeside(from, 0, [this](uint32_t disk) { return HasRoom(disk, 0); }).ok()) return false;
  // A refused first write has left nothing. A promise gives the move something to switch over.
  if (ReplicaInfo info; Query(chunk, &info).code() == StatusCode::kUnknownChunk) {
    const StorePtr store = StoreAt(from);
    if (!store || store->InQuarantine(chunk) || !Fence(chunk, std::max(Epoch(1), store->epoch_floor()), &info).ok()) return false;
  }
  RateLimiter unlimited(0, SystemClock::Get());
  for (const bool any_tags : {false, true}) {
    const auto suits = [&](uint32_t disk) { return (any_tags || tags(disk) == tags(from)) && HasRoom(disk, 0); };
    if (Relocate(chunk, from, &unlimited, suits).ok()) return true;
  }
  return false;
}

Status DiskSet::Relocate(ChunkId chunk, size_t from, RateLimiter* limiter, DiskFilter allowed) {
  CAIRN_RETURN_IF_ERROR(HangOf(static_cast<uint32_t>(from)));
  const Moving moving(&ShardOf(chunk), chunk);
  if (!moving.alone()) return {StatusCode::kBusy, "it is being moved"};
  if (awaits_master_.load(std::memory_order_acquire)) return {StatusCode::kBusy, "the master has not confirmed the disks yet"};
  if (std::shared_mutex& listing = listing_; listing.try_lock()) {
    listing.unlock();
  } else {
    return {StatusCode::kBusy, "the chunks are being listed"};
  }
  CAIRN_ASSIGN_OR_RETURN(const StorePtr source, Working(from));
  ChunkStore& old_store = *source;
  ReplicaInfo before;
  CAIRN_RETURN_IF_ERROR(old_store.Query(chunk, &before));
  if (Locate(chunk) != static_cast<int>(from)) return EraseOld(chunk, from, before);
  if (before.tombstone) return {StatusCode::kBusy, "it is being deleted"};
  if (before.corrupt) return {StatusCode::kCorrupt, "it holds a damaged block; it moves when that is repaired"};
  CAIRN_ASSIGN_OR_RETURN(const uint64_t bytes, old_store.AllocatedBytes(chunk));
  if (!allowed) allowed = [&](uint32_t disk) { return before.accepted == Stamp{} || tags(disk) == tags(from); };
  const auto relative = NearestRelative(chunk, before.lineage.family, [&](const Relative& each) {
    return each.disk != from && allowed(each.disk);
  });
  CAIRN_ASSIGN_OR_RETURN(const uint32_t target, relative ? Result<uint32_t>(relative->disk) : DiskBeside(from, bytes, allowed));
  CAIRN_ASSIGN_OR_RETURN(const StorePtr destination, Working(target));
  ChunkStore& new_store = *destination;
  if (old_store.amnesic() || new_store.amnesic())
    return {StatusCode::kBusy, "a disk may have forgotten changes, and the master was not told yet"};
  // What is known of the replica must not become more than it was, nor less where it counts: one below its disk's epoch floor is no full
  // vote in a recovery, and must not pass for one on the other disk, nor for one that forgot less: the floor is told with it. The other way
  // round it would lose its vote, which it does not need once the chunk is sealed.
  const bool doubtful_there = before.accepted.epoch < new_store.epoch_floor();
  if (before.amnesic && new_store.epoch_floor() < old_store.epoch_floor()) {
    return {StatusCode::kFailedPrecondition,
            "it may have forgotten changes (power loss, a missing disk); it moves when it was written or repaired"};
  }
  if (!before.amnesic && doubtful_there && before.sealed < before.accepted.epoch) {
    return {StatusCode::kFailedPrecondition,
            "it is being written, and the other disk may have forgotten changes; it moves when it is sealed"};
  }
  // The other disk takes nothing below its floor. A sealed replica may promise that beforehand, nobody writes below it any more.
  if (before.promised < new_store.epoch_floor())
    CAIRN_RETURN_IF_ERROR(old_store.Fence(chunk, new_store.epoch_floor(), &before));
  const Epoch epoch = std::max(before.promised, before.accepted.epoch);
  if (!epoch) return {StatusCode::kFailedPrecondition, "it promised nothing and holds nothing"};
  // An old copy there (that disk failed and came back, or a drain was cut short) would show through where this one has holes.
  if (const Status cleared = new_store.Erase(chunk, epoch, /*quarantine=*/false); !cleared.ok() && cleared.code() != StatusCode::kUnknownChunk)
    return cleared.WithContext("an older copy on " + path(target) + " is in the way");
  CAIRN_RETURN_IF_ERROR(new_store.SyncStart(chunk, epoch, before.accepted, before.length));
  ReplicaInfo copy;
  const ReplicaInfo lender = relative ? relative->info : ReplicaInfo{};
  Status status = new_store.SyncPrepare(chunk, {before.lineage, lender.chunk, lender.accepted, /*zeros_are_holes=*/true});
  if (status.ok()) status = CopyReplica(old_store, new_store, before, limiter);
  if (status.ok()) {
    status = new_store.SyncFinish(chunk, before.accepted, &copy);
  } else {
    new_store.SyncAbandon(chunk);
    // The read at the old stamp fails when somebody wrote: nothing is wrong.
    ReplicaInfo now;
    if (old_store.Query(chunk, &now).ok() && !SameState(before, now)) status = {StatusCode::kBusy, "it changed while it was copied"};
  }
  // With a higher promise the epoch is closed anyway.
  if (status.ok() && before.sealed >= before.accepted.epoch && epoch == before.accepted.epoch)
    status = new_store.Seal(chunk, before.accepted, &copy);
  if (status.ok()) {
    Shard& shard = ShardOf(chunk);
    std::unique_lock nobody_lists(listing_, std::try_to_lock);
    std::unique_lock alone(shard.switching);
    ReplicaInfo now;
    if (!nobody_lists) {
      status = {StatusCode::kBusy, "the chunks are being listed"};
    } else if (!FailureOf(static_cast<uint32_t>(from)).ok()) {
      status = FailureOf(static_cast<uint32_t>(from));  // what it said last may be more than what it keeps
    } else if (!FailureOf(target).ok()) {
      status = {StatusCode::kBusy, "the disk that it was copied to has failed"};
    } else if (!old_store.Query(chunk, &now).ok() || !SameState(before, now)) {
      status = {StatusCode::kBusy, "it changed while it was copied"};
    } else {
      {
        std::lock_guard lock(shard.mu);
        shard.disk_of.Set(chunk, target);
      }
      // Whoever lists, or works on a chunk of this shard, must not wait for that disk; `moving` keeps this one from a third.
      alone.unlock();
      nobody_lists.unlock();
      const Status erased = old_store.Erase(chunk, before.promised, /*quarantine=*/false);
      if (!erased.ok()) CAIRN_LOG(Warning, "chunk {} moved, but its old copy stays: {}", ToString(chunk), erased.message());
      return Status::Ok();
    }
  }
  const Status undone = new_store.Erase(chunk, epoch, /*quarantine=*/false);
  if (!undone.ok()) CAIRN_LOG(Warning, "chunk {}: an unused copy stays: {}", ToString(chunk), undone.message());
  return status;
}

}  // namespace cairn::chunkserver
