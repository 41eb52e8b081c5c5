// Who refers to a chunk (docs/design/snapshots.md). A reference is a live slot (inode, index), or a slot's
// value that history keeps for a snapshot. All references to a chunk have the same index.
//
// With one live slot and nothing else, the chunk's record names that slot. Otherwise ChunkRecord.shared is
// set, the references are rows in Family::kMeta, and ChunkRecord.inode is only a hint for messages. A shared
// chunk without references is *released*: it waits for its quorum delete (master/gc/released_chunks.h).
//
// Thread-safety: as the reader or context given.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/state/chunk_queries.h"
#include "master/store/meta_store.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class Context;

inline constexpr std::string_view kChunkRefPrefix = "chunk-ref/";  // chunk:8 snapshot:8 inode:8 -> volume:8
inline constexpr std::string_view kReleasedPrefix = "chunk-released/";  // chunk:8 -> volume:8

struct ChunkRef {
  InodeId inode;
  uint64_t snapshot = 0;  // under which history keeps the slot's value; 0: the live slot
  uint64_t volume = 0;
};
std::string ChunkRefKey(ChunkId chunk, InodeId inode, uint64_t snapshot);

// Live references come first.
std::vector<ChunkRef> RefsOfChunk(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record,
                                  size_t limit = SIZE_MAX);
bool HasChunkRef(const MetaReader& reader, ChunkId chunk, InodeId inode, uint64_t snapshot);
// What the slot or kept value holds; none if it is a hole or does not exist.
ChunkId ChunkOfRef(const MetaReader& reader, const ChunkRef& ref, uint64_t index);
bool IsReleased(const MetaReader& reader, ChunkId chunk);
std::vector<ChunkId> ReleasedChunks(const MetaReader& reader, ChunkId after, size_t limit);

// Whether a clone or a snapshot shows the chunk's bytes too. It must be forked before a write or a cut.
bool IsFrozen(const MetaReader& reader, const proto::ChunkRecord& record);
// The chunks among its `slots` that go when the file does.
std::vector<ChunkId> ChunksOnlyOf(const MetaReader& reader, InodeId inode, const std::vector<ChunkAt>& slots);

// Points a live slot at `chunk`, or makes it a hole with ChunkId{}. `chunk` has this index, and either has no
// writer or was just made for this slot. The old chunk stays for history or its other references, or is
// released. The inode's record must be stored; the caller adds the result to its allocated_bytes.
int64_t ReplaceSlot(Context& c, InodeId inode, uint64_t index, ChunkId chunk);

// History hands a kept slot value from one snapshot to another, or drops it. Neither can fail.
void MoveKeptRef(Context& c, ChunkId chunk, InodeId inode, uint64_t from, uint64_t to);
void DropKeptRef(Context& c, ChunkId chunk, InodeId inode, uint64_t snapshot);

// Brings the record in line with the chunk's rows. If that releases it, it keeps the policy of `volume`.
void SettleRefs(Context& c, ChunkId chunk, uint64_t volume);

}  // namespace cairn::master
