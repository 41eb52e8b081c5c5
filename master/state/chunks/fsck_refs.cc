// The part of the metadata check that looks at the references of shared chunks.
#include <string>
#include <vector>

#include "master/state/chunks/chunk_refs.h"
#include "master/state/fsck_checker.h"

namespace cairn::master {

void FsckChecker::CheckReferences(ChunkId chunk, const proto::ChunkRecord& record) {
  const std::vector<ChunkRef> refs = RefsOfChunk(reader_, chunk, record);
  for (const ChunkRef& ref : refs) {
    if (ChunkOfRef(reader_, ref, record.index()) == chunk) continue;
    const std::string where = ref.snapshot == 0 ? "" : " in snapshot " + std::to_string(ref.snapshot);
    Report("stray-reference", ref.inode, chunk,
           "inode " + ToString(ref.inode) + where + " is listed as sharing it, but does not have it");
  }
  if (refs.empty() == IsReleased(reader_, chunk)) return;
  Report("stray-reference", InodeId(record.inode()), chunk,
         refs.empty() ? "nothing refers to it, and it is not listed for deletion"
                      : "it is listed for deletion, but still referred to");
}

}  // namespace cairn::master
