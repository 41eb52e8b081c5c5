// The part of the metadata check that looks at the values kept for snapshots.
#include <string>

#include "common/escape.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/fsck_checker.h"
#include "master/state/records.h"
#include "master/state/snapshots/history.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {

void FsckChecker::CheckHistory(std::string_view row, std::string_view stored) {
  const bool is_index = row.starts_with(kKeptIndexPrefix);
  const auto kept = is_index ? KeptKey::OfIndexRow(row) : KeptKey::OfValueRow(row);
  if (!kept) return;
  const InodeId inode = kept->inode();
  const auto snapshot = SnapshotOfAnyVolume(reader_, kept->snapshot);
  if (!Covers(snapshot ? RootOfVolume(snapshot->volume()) : kRootInode)) return;
  if (!snapshot) {
    return Report("stray-history", inode, {},
                  "an old record of it is kept for snapshot " + std::to_string(kept->snapshot) +
                      ", which does not exist");
  }
  const std::string name = "snapshot '" + EncodeName(snapshot->name()) + "'";
  if (is_index) {
    if (!LoadKept(reader_, *kept))
      Report("missing-history", inode, {}, name + " has lost an old record of it");
    return;
  }
  if (!reader_.Get(Family::kMeta, kept->IndexRow()))
    Report("missing-history-index", inode, {},
           "its change after " + name + " is not listed, so streams would omit it");
  const auto value = DecodeKept(stored);
  if (kept->family != Family::kInodeChunks || !value) return;
  const ChunkId chunk(keys::NumberAt(*value, 0));
  const auto record = LoadChunk(reader_, chunk);
  if (!record || record->state() == proto::CHUNK_DELETING) {
    Report("missing-chunk", inode, chunk, name + " needs a chunk that does not exist");
  } else if (!record->shared() || !HasChunkRef(reader_, chunk, inode, kept->snapshot)) {
    Report("missing-reference", inode, chunk, name + " needs the chunk, but is not listed as sharing it");
  }
}

}  // namespace cairn::master
