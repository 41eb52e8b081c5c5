#include "master/state/snapshots/past_restores.h"

#include <algorithm>

#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

constexpr std::string_view kPastRestoresKey = "restore/snapshots";
constexpr int kMostPastRestores = 80;  // they fit one block on a chunkserver
constexpr size_t kSlotsCompared = 256;

bool DiffersFromSnapshot(const MetaReader& reader, InodeId inode, const proto::InodeRecord& now,
                         uint64_t snapshot, const SlotTest& has_fork) {
  if (!SnapshotById(reader, now.volume(), snapshot))
    return false;  // taken after the backup: earlier forks lead to it
  const SnapshotReader past(reader, now.volume(), snapshot);
  const auto then = InodeRecordOf(past, inode);
  if (!then) return true;
  std::map<uint64_t, std::pair<ChunkId, ChunkId>> slots;
  for (const ChunkAt& at : ChunksOfInode(past, inode, 0, kSlotsCompared)) slots[at.index].first = at.chunk;
  for (const ChunkAt& at : ChunksOfInode(reader, inode, 0, kSlotsCompared)) slots[at.index].second = at.chunk;
  const bool changed =
      then->size() != now.size() || then->mtime().SerializeAsString() != now.mtime().SerializeAsString();
  return (changed && slots.size() >= kSlotsCompared) || std::ranges::any_of(slots, [&](const auto& slot) {
           return slot.second.first != slot.second.second && !has_fork(slot.first);
         });
}

}  // namespace

proto::SnapshotRestores PastRestores(const MetaReader& reader) {
  return Load<proto::SnapshotRestores>(reader, Family::kMeta, kPastRestoresKey)
      .value_or(proto::SnapshotRestores());
}

bool AddPastRestore(MetaTxn* txn, const PastRestore& restore) {
  proto::SnapshotRestores all = PastRestores(*txn);
  auto& list = *all.mutable_restores();
  int at = 0;
  while (at < list.size() && list[at].chunks_below() < restore.chunks_below()) ++at;
  if (at < list.size() && list[at].chunks_below() == restore.chunks_below()) return false;
  if (at == 0 && list.size() >= kMostPastRestores) return false;
  *list.Add() = restore;
  for (int i = list.size() - 1; i > at; --i) list.SwapElements(i, i - 1);
  if (list.size() > kMostPastRestores) list.DeleteSubrange(0, 1);
  Save(txn, Family::kMeta, kPastRestoresKey, all);
  return true;
}

bool ForkStands(const proto::SnapshotRestores& restores, uint64_t volume, ChunkId fork, uint64_t until) {
  for (int i = restores.restores_size() - 1; i >= 0; --i) {
    const PastRestore& restore = restores.restores(i);
    if (restore.volume() != volume || restore.chunks_below() >= until) continue;  // a later one took it back
    if (fork.value() >= restore.chunks_below()) break;
    until = restore.first_chunk();
  }
  return fork.value() < until;
}

uint64_t EndOfFollowedForks(const MetaReader& reader, const proto::SnapshotRestores& restores, InodeId file,
                            uint64_t adoption, const SlotTest& has_fork) {
  const proto::InodeRecord now = InodeRecordOf(reader, file).value_or(proto::InodeRecord());
  uint64_t end = UINT64_MAX;
  uint64_t until = end;
  for (int i = restores.restores_size() - 1; i >= 0; --i) {
    const PastRestore& restore = restores.restores(i);
    if (restore.volume() != now.volume() || restore.chunks_below() >= until) continue;
    until = restore.first_chunk();
    if (restore.forgotten_by() == adoption &&
        DiffersFromSnapshot(reader, file, now, restore.snapshot(), has_fork))
      end = until = restore.chunks_below();
  }
  return end;
}

}  // namespace cairn::master
