// Disks come and go while the others serve.
#include <chrono>
#include <thread>

#include "chunkserver/disks/disk_set.h"

namespace cairn::chunkserver {
namespace {

Status CheckEmptyOrFailed(const ChunkStore& store) {
  const uint64_t chunks = store.failed() ? 0 : store.Usage().chunks;
  if (chunks == 0) return Status::Ok();
  return {StatusCode::kFailedPrecondition, "it still holds " + std::to_string(chunks) +
                                               " replicas: run `cairn disk drain`, then reload again"};
}

}  // namespace

Status DiskSet::TrackLocations() {
  if (count() > 1 || listed_first_disk_) return Status::Ok();
  tracks_locations_ = true;
  // After this barrier every new replica records its location. The listing finds all earlier ones.
  for (const Shard& shard : shards_) const std::unique_lock wait_for_changes(shard.switching);
  LoadProgress unwatched;
  std::vector<Superseded> entered_twice;
  CAIRN_RETURN_IF_ERROR(LoadChunksOf(0, &unwatched, &entered_twice));
  LoadQuarantineOf(0, &unwatched);
  listed_first_disk_ = true;
  return Status::Ok();
}

Status DiskSet::AddDisk(Disk disk) {
  ChunkStore& added = *disk.store;
  const DiskIdentity own = identity();
  if (added.failed()) return added.failure();
  if (count() == kMaxDisks)
    return {StatusCode::kResourceExhausted, "too many disks have come and gone: restart the server"};
  if (added.identity().cluster && added.identity().cluster != own.cluster)
    return {StatusCode::kWrongCluster, "it belongs to another cluster"};
  if (added.identity().cluster && added.identity().server_uuid != own.server_uuid)
    return {StatusCode::kWrongCluster,
            "it belongs to another server: to take it over, restart with --adopt " +
                ToString(added.identity().server)};
  if (const StoreUsage usage = added.Usage(); usage.chunks + usage.quarantined_chunks != 0)
    return {StatusCode::kFailedPrecondition, "it holds replicas: restart the server to use them"};
  CAIRN_RETURN_IF_ERROR(TrackLocations());
  // The new disk answers for chunks that the server lacks, so it inherits the others' floor and doubts.
  Epoch floor = added.epoch_floor();
  bool doubts = added.amnesic();
  for (const StorePtr& store : stores()) {
    if (store->identity().disk == added.identity().disk)
      return {StatusCode::kAlreadyExists, "it is a copy of another disk"};
    floor = std::max(floor, store->epoch_floor());
    doubts |= store->amnesic() || store->failed();
  }
  if (floor) CAIRN_RETURN_IF_ERROR(added.SetEpochFloor(floor));
  if (own.cluster) AwaitMaster();  // which has to know the disk before it can miss it
  if (doubts) {
    CAIRN_RETURN_IF_ERROR(added.SetAmnesic());
    CAIRN_RETURN_IF_ERROR(Distrust(disk.path + " is new, and another disk may have lost unsynced writes"));
  }
  Append(std::move(disk));
  RefreshUsage(&added);
  return Status::Ok();
}

Result<bool> DiskSet::RemoveDisk(uint32_t disk) {
  if (WorkingDirectories().size() == (FailureOf(disk).ok() ? 1 : 0))
    return Status(StatusCode::kFailedPrecondition, "the server has no other working disk");
  if (const StorePtr store = StoreAt(disk)) CAIRN_RETURN_IF_ERROR(CheckEmptyOrFailed(*store));
  std::shared_ptr<OpenDisk> open = Exchange(disk, nullptr);
  constexpr int kPatienceMs = 3000;
  for (int i = 0; i < kPatienceMs && open.use_count() > 1; ++i)
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  Status status = open.use_count() > 1
                      ? Status(StatusCode::kBusy, "a request to it has not returned; try again")
                      : Status::Ok();
  if (status.ok() && open) status = CheckEmptyOrFailed(*open->store);  // one may have arrived meanwhile
  // Replicas in quarantine keep promises too.
  const bool held_nothing =
      status.ok() && open && !open->store->failed() && open->store->Usage().quarantined_chunks == 0;
  if (status.ok() && !held_nothing) {
    AwaitMaster();
    status = Distrust(path(disk) + " is removed");
  }
  if (!status.ok()) {
    Exchange(disk, std::move(open));
    return status;
  }
  open.reset();
  MarkRemoved(disk);
  for (Shard& shard : shards_) {
    const std::lock_guard lock(shard.mu);
    shard.disk_of.EraseAllOn(disk);
  }
  // An older copy may now be the only one, and would be erased as that of a deleted chunk.
  for (const auto& [chunk, other] : superseded_) {
    const std::lock_guard lock(ShardOf(chunk).mu);
    if (!held_nothing && FailureOf(other).ok() && ShardOf(chunk).disk_of.Find(chunk) < 0)
      ShardOf(chunk).disk_of.Set(chunk, other);
  }
  return held_nothing;
}

}  // namespace cairn::chunkserver
