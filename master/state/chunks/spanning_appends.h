// Appends over several chunks, which the holder of a write lease declares before it sends them. It fills the
// chunks in order, so data that ends at a chunk boundary inside such an append lacks the rest. Those bytes
// never become part of the file.
//
// Thread-safety: as the reader or transaction.
#pragma once

#include <cstdint>

#include "master/state/context.h"

namespace cairn::master {

// Precondition: the commit's lease is the inode's. Stores nothing below kLibraryFeatureLevel.
Status DeclareSpanningAppends(Context& c, const proto::InodeCommit& commit);
// Forgets the appends that a truncation to `size` cuts.
void ForgetSpanningAppends(Context& c, InodeId inode, uint64_t size);
// The file size that a chunk proves whose data ends at the file offset `end`.
uint64_t SizeProvenBy(const MetaReader& reader, InodeId inode, uint64_t chunk_bytes, uint64_t end);
// Removes the parts of an incomplete append. Call it before the lease ends, when no chunk is open.
void RemoveIncompleteAppend(Context& c, InodeId inode);

}  // namespace cairn::master
