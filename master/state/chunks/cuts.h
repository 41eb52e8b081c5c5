// Deletes and truncations of more chunks than one command may touch (docs/design/master.md#large-files).
//
// The command changes the name or size at once, and records a cut: all slots from some index on are no part
// of the file any more. Later commands drop them a slice at a time. Until then no layout shows them, no
// writer can open them, and their seals do not move the size.
//
// Thread-safety: as the reader or context given.
#pragma once

#include <cstdint>
#include <vector>

#include "master/state/context.h"

namespace cairn::master {

inline bool IsCutOff(const proto::InodeRecord& file, uint64_t index) {
  return file.has_cut() && index >= file.cut().first();
}
bool IsCutOff(const MetaReader& reader, InodeId inode, uint64_t index);
std::vector<InodeId> FilesWithCuts(const MetaReader& reader);

// Both return false, and change nothing, if the caller can drop the slots itself. The caller saves `file`.
bool CutIfLarge(Context& c, InodeId inode, uint64_t first, proto::InodeRecord* file);
// The caller also lists it as an orphan.
bool DeleteIfLarge(Context& c, InodeId inode, proto::InodeRecord* file);
// For a caller that decides about all remaining slots itself.
void ForgetCut(MetaTxn* txn, InodeId inode, proto::InodeRecord* file);

Status ApplyDropSlice(Context& c, const proto::DropSliceCmd& op);

}  // namespace cairn::master
