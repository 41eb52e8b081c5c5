// The commands that share a file's chunks with another file, and that delete a released chunk.
//
// Thread-safety: as the reader or context given.
#pragma once

#include <cstddef>
#include <string_view>

#include "master/state/chunk_queries.h"
#include "master/state/context.h"

namespace cairn::master {

// Finding a shared chunk's policy looks at every reference, so clones stop adding them here.
inline constexpr size_t kMaxRefsForClone = 1024;

// Marks a chunk that two volumes have shared. It stays frozen for its last file: restoring older metadata
// would show that file's writes in the other volume.
inline constexpr std::string_view kCrossedChunkPrefix = "chunk-crossed/";  // chunk:8 -> nothing

// Why `caller` cannot give `target` the content of `source`, which may be in a snapshot.
Status CheckClone(const MetaReader& reader, InodeId source, InodeId target, const proto::Credentials& caller);

// Returns the number of its references.
Result<size_t> CheckShareable(const MetaReader& reader, InodeId source, ChunkAt at);
Status ApplyCloneSlots(Context& c, const proto::CloneSlotsCmd& op);
Status ApplyDeleteReleased(Context& c, const proto::DeleteReleasedCmd& op);

}  // namespace cairn::master
