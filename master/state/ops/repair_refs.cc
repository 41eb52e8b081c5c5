// Repairs of the references of shared chunks.
#include <string>

#include "master/state/chunks/chunk_refs.h"
#include "master/state/ops/repair.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {

Result<std::string> RepairMissingReference(Context& c, const RepairSubject& subject) {
  const InodeId inode(keys::NumberAt(subject.key, 0));
  const ChunkId chunk(keys::NumberAt(*c.txn().Get(Family::kInodeChunks, subject.key), 0));
  const auto file = InodeRecordOf(c.txn(), inode);
  if (!file) return NotRepairable("the file's record is lost: restore the metadata from a backup");
  // It stays shared even if this is its only row now: more may be missing.
  c.txn().Put(Family::kMeta, ChunkRefKey(chunk, inode, 0), keys::Key(file->volume()));
  return std::string("the chunk lists the file again");
}

Result<std::string> RepairStrayReference(Context& c, const RepairSubject& subject) {
  if (!subject.alone) {
    return NotRepairable(
        "another damaged record leads to this chunk or its file, so nothing is deleted: "
        "repair that first, or restore the metadata from a backup");
  }
  const ChunkId chunk(keys::NumberAt(subject.key, 0));
  const proto::ChunkRecord record = *LoadChunk(c.txn(), chunk);
  for (const ChunkRef& ref : RefsOfChunk(c.txn(), chunk, record)) {
    const ChunkId present = ChunkOfRef(c.txn(), ref, record.index());
    if (present == chunk) continue;
    if (ref.snapshot != 0 && SnapshotById(c.txn(), ref.volume, ref.snapshot)) {
      return NotRepairable("snapshot " + std::to_string(ref.snapshot) +
                           " has lost its entry for this chunk: "
                           "restore the metadata from a backup, or remove the snapshot and repair again");
    }
    const auto file = InodeRecordOf(c.txn(), ref.inode);
    if (ref.snapshot == 0 && !present && file && IsRegular(*file)) {
      c.txn().Put(Family::kInodeChunks, keys::InodeChunk(ref.inode, record.index()), keys::Chunk(chunk));
      c.effects().inodes.push_back(ref.inode);
    } else {
      if (ref.snapshot == 0 && !file)
        c.txn().Delete(Family::kInodeChunks, keys::InodeChunk(ref.inode, record.index()));
      c.txn().Delete(Family::kMeta, ChunkRefKey(chunk, ref.inode, ref.snapshot));
    }
  }
  SettleRefs(c, chunk, /*volume=*/0);
  return std::string("its references agree with the files again");
}

}  // namespace cairn::master
