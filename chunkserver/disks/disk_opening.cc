// The disks of a server when it starts: whose they are, which chunks they have, and what was promised while one of them was away.
#include <algorithm>
#include <tuple>
#include <utility>

#include "chunkserver/disks/disk_set.h"
#include "common/log.h"

namespace cairn::chunkserver {

using replication::ReplicaInfo;

Result<std::unique_ptr<DiskSet>> DiskSet::Make(std::vector<Disk> disks, LoadProgress* progress) {
  if (disks.size() > kMaxDisks) return Status(StatusCode::kInvalidArgument, "too many data directories");
  std::unique_ptr<DiskSet> set(new DiskSet(std::move(disks)));
  if (set->stores().empty()) {
    if (set->count() == 0) return Status(StatusCode::kInvalidArgument, "no data directory was given");
    return set->open_error(0).WithContext("no data directory works");
  }
  CAIRN_RETURN_IF_ERROR(set->CheckIdentities());
  LoadProgress unwatched;
  CAIRN_RETURN_IF_ERROR(set->LoadChunks(progress != nullptr ? progress : &unwatched));
  CAIRN_RETURN_IF_ERROR(set->DistrustAbsence());
  set->RefreshUsage();
  return set;
}

Status DiskSet::CheckIdentities() const {
  const auto all = named_stores();
  const DiskIdentity own = identity();
  for (size_t disk = 0; disk < count(); ++disk) {
    const StorePtr store = StoreAt(disk);
    if (store == nullptr || !store->identity().cluster) continue;
    const DiskIdentity& its = store->identity();
    if (its.cluster != own.cluster) {
      return Status(StatusCode::kWrongCluster, path(disk) + " belongs to cluster " + its.cluster.ToString() + ", but other disks to cluster " +
                                                   own.cluster.ToString() + ": the directories of one chunkserver belong together");
    }
    if (former_server(disk) && store->failed()) {
      return Status(StatusCode::kFailedPrecondition,
                    path(disk) + " cannot be adopted while it takes no writes: repair its file system, or copy it to a working disk");
    }
    if (!former_server(disk) && (its.server != own.server || its.server_uuid != own.server_uuid)) {
      return Status(StatusCode::kWrongCluster, path(disk) + " belongs to " + ToString(its.server) + ", but other disks to " + ToString(own.server) +
                                                   ": to keep their replicas, name the server that disks were moved from with --adopt");
    }
  }
  for (size_t i = 0; i < all.size(); ++i) {
    for (size_t j = 0; j < i; ++j) {
      if (all[i].second->identity().disk == all[j].second->identity().disk) {
        return Status(StatusCode::kWrongCluster, all[i].first + " and " + all[j].first +
                                                     " carry the same disk id: one is a copy of the other");
      }
    }
  }
  return Status::Ok();
}

Status DiskSet::LoadChunksOf(uint32_t disk, LoadProgress* progress, std::vector<Superseded>* duplicates) {
  const ChunkStore* const store = StoreAt(disk).get();
  if (store == nullptr) return Status::Ok();
  const Status listed = store->ForEach([&](const ReplicaInfo& info) {
    ++progress->listed_chunks;
    Shard& shard = ShardOf(info.chunk);
    std::lock_guard lock(shard.mu);
    const int other = shard.disk_of.Find(info.chunk);
    if (other >= 0) duplicates->push_back({info.chunk, std::max(disk, static_cast<uint32_t>(other))});
    if (other < 0 || std::cmp_less(disk, other)) shard.disk_of.Set(info.chunk, disk);
    return true;
  });
  if (listed.ok() || !store->failed()) return listed;
  CAIRN_LOG(Error, "{} cannot be read; the server goes on with its other disks: {}", path(disk), listed.message());
  return Status::Ok();
}

// Promises for a chunk in quarantine are kept with it, so it stays bound to its disk.
void DiskSet::LoadQuarantineOf(uint32_t disk, LoadProgress* progress) {
  constexpr size_t kPage = 4096;
  for (ChunkId after; FailureOf(disk).ok(); ++progress->opening_steps) {
    const auto page = StoreAt(disk)->ListQuarantine(after, kPage);
    if (!page.ok() || page->empty()) break;  // an error has failed the disk
    for (const QuarantinedReplica& replica : *page) {
      after = replica.info.chunk;
      Shard& shard = ShardOf(after);
      std::lock_guard lock(shard.mu);
      const int other = shard.disk_of.Find(after);
      // Of two in quarantine, every start must choose the same.
      if (other < 0 || (std::cmp_less(disk, other) && StoreAt(static_cast<size_t>(other))->InQuarantine(after)))
        shard.disk_of.Set(after, disk);
    }
  }
}

Status DiskSet::LoadChunks(LoadProgress* progress) {
  if (count() == 1) return Status::Ok();
  std::vector<Status> listed(count());
  std::vector<std::vector<Superseded>> duplicates(count());
  OnEachDisk(count(), [&](uint32_t disk) { listed[disk] = LoadChunksOf(disk, progress, &duplicates[disk]); });
  for (const Status& status : listed) CAIRN_RETURN_IF_ERROR(status);
  std::vector<Superseded> again;
  for (const auto& some : duplicates) again.insert(again.end(), some.begin(), some.end());
  std::ranges::sort(again, {}, [](const Superseded& each) { return std::pair(each.disk, each.chunk); });
  for (const auto& [chunk, disk] : again) {
    CAIRN_RETURN_IF_ERROR(SettleDuplicate(chunk, disk));
    ++progress->opening_steps;
  }
  OnEachDisk(count(), [&](uint32_t disk) { LoadQuarantineOf(disk, progress); });
  if (!superseded_.empty()) {
    CAIRN_LOG(Warning, "{} chunks are on two disks of this server, of which one was away or was being drained: the newer copy of each is "
                       "served, the other one will be erased", superseded_.size());
  }
  return Status::Ok();
}

Status DiskSet::DistrustAbsence() {
  if (!identity().cluster) return Status::Ok();  // not joined: nothing was promised
  // A disk without identity beside others that have one is new; or it stands where another one was. One that may have forgotten changes
  // may have forgotten whole replicas: another disk would say of them that it never had any.
  for (size_t disk = 0; disk < count(); ++disk) {
    const StorePtr store = StoreAt(disk);
    if (store != nullptr && store->read_only()) return Distrust(path(disk) + " is read-only");
    if (store == nullptr || store->failed()) return Distrust(path(disk) + " cannot be read");
    if (!store->identity().cluster) return Distrust(path(disk) + " is new");
    // What it confirmed under its former server's name it must not confirm again under this one's.
    if (former_server(disk)) return Distrust(path(disk) + " comes from " + ToString(former_server(disk)));
    if (store->amnesic()) return Distrust(path(disk) + " may have lost unsynced writes");
  }
  return Status::Ok();
}

// A disk failed, the chunk was placed on another one, then the disk came back. What counts is what the copies hold: the other one may be no
// more than the promise of a sync that never brought anything. Of two that hold the same the one that was made since is believed: it is known
// to be on its disk, and promised more.
Status DiskSet::SettleDuplicate(ChunkId chunk, uint32_t disk) {
  ChunkLocations& disk_of = ShardOf(chunk).disk_of;
  auto serving = static_cast<uint32_t>(disk_of.Find(chunk));
  ReplicaInfo kept;
  ReplicaInfo other;
  if (StoreAt(disk)->read_only() || !StoreAt(disk)->Query(chunk, &other).ok()) return Status::Ok();
  if (StoreAt(serving)->failed() || !StoreAt(serving)->Query(chunk, &kept).ok()) {
    disk_of.Set(chunk, disk);  // that disk listed it before it failed
    return Status::Ok();
  }
  const auto rank = [](const ReplicaInfo& info) { return std::tuple(info.accepted, !info.corrupt, info.promised, info.sealed); };
  if (rank(kept) < rank(other)) {
    std::swap(kept, other);
    std::swap(serving, disk);
    disk_of.Set(chunk, serving);
  }
  superseded_.push_back({chunk, disk});
  // What the server promised while the disk was away binds this copy, too. An amnesic disk gets a floor above all that.
  ChunkStore& store = *StoreAt(serving);
  Status bound;
  // What was sealed does not open again; a promise beyond the seal's epoch sees to that by itself.
  if (other.accepted == kept.accepted && other.sealed > kept.sealed && kept.promised <= kept.accepted.epoch) {
    bound = store.Seal(chunk, kept.accepted, &kept);
    if (!bound.ok()) return store.failed() || store.amnesic() ? Status::Ok() : store.SetAmnesic();
  }
  if (other.tombstone > kept.promised) {
    bound = store.PrepareDelete(chunk, other.tombstone, &kept);
  } else if (other.promised > kept.promised) {
    bound = store.Fence(chunk, other.promised, &kept);
  }
  return bound.ok() || store.failed() || store.amnesic() ? Status::Ok() : store.SetAmnesic();
}

}  // namespace cairn::chunkserver
