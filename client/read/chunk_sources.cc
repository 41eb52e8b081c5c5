#include "client/read/chunk_sources.h"

#include <algorithm>

namespace cairn::client {

Result<std::map<uint64_t, ReadSource>> ListChunkSources(const FileShape& shape, const LeaseState& lease,
                                                        LayoutCache& layout, Flusher& flusher,
                                                        const WriteView& view) {
  CAIRN_RETURN_IF_ERROR(lease.CheckReadable());
  const uint64_t attachment = lease.attachment();
  CAIRN_RETURN_IF_ERROR(flusher.Flush());
  // Chunks move without a recall of read leases. A writer knows of seals that the master does not.
  if (!lease.epoch()) layout.Forget(0, UINT64_MAX);
  CAIRN_RETURN_IF_ERROR(layout.LoadAll());
  if (attachment != lease.attachment()) return LeaseGivenBack();
  const uint64_t end = (shape.size() + shape.chunk_bytes() - 1) / shape.chunk_bytes();
  std::map<uint64_t, ReadSource> sources;
  for (uint64_t index = view.NextChunk(0, end); index < end; index = view.NextChunk(index + 1, end)) {
    const Result<ReadSource> readable = view.SourceAt(index);
    if (readable.ok() && readable->kind == ReadSource::kZeros) continue;
    const ChunkPlace& place = layout.Entry(index).place;
    const uint64_t offset = index * shape.chunk_bytes();
    ReadSource& source = sources[offset];
    if (readable.ok()) source = *readable;
    if (source.servers.empty() && readable.code() != StatusCode::kDamaged)
      source.servers = place.config.members;
    source.chunk = place.chunk;
    source.length = std::min(shape.chunk_bytes(), shape.size() - offset);
  }
  return sources;
}

}  // namespace cairn::client
