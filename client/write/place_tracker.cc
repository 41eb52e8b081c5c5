#include "client/write/place_tracker.h"

#include <algorithm>
#include <optional>

#include "common/checksum.h"

namespace cairn::client {

PlaceTracker::PlaceTracker(const FileShape& shape, const LeaseState& lease, LayoutCache& layout,
                           ChunkTable& chunks, TailKeeper& tails, WriteTicker& ticker, WriteBuffer& buffer)
    : shape_(shape),
      lease_(lease),
      layout_(layout),
      chunks_(chunks),
      tails_(tails),
      ticker_(ticker),
      buffer_(buffer) {}

Status PlaceTracker::PlaceForChange(uint64_t index) {
  CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
  CAIRN_RETURN_IF_ERROR(layout_.Load(index, index));
  return lease_.CheckWritable();
}

Status PlaceTracker::KnowTail() {
  if (uncut_size_ == 0) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(PlaceForChange(uncut_size_ / shape_.chunk_bytes()));
  uncut_size_ = 0;
  return Status::Ok();
}

bool PlaceTracker::HasWriter(uint64_t index) const {
  const ChunkState* chunk = chunks_.Find(index);
  return chunk != nullptr && chunk->writer != nullptr;
}

void PlaceTracker::BeforePlace(const ChunkPlace& place) {
  ChunkState& chunk = chunks_.Ensure(place.index);
  if (chunk.place.chunk != place.chunk) tails_.Forget(chunk);
  const Stamp held = place.sealed.epoch ? place.sealed : place.config.base;
  if (chunk.held() != held) chunk.sealed_durable = false;
  if (!chunk.sealed_durable) chunks_.MarkUnsynced(chunk);
  Cut(chunk, place);
  const uint64_t length =
      chunk.log.LengthAfter(place.length);  // writes may have been buffered before it was known
  if (length != chunk.length) tails_.Forget(chunk);
  chunk.length = length;
  if (chunk.log.all_done()) chunk.allocated = place.allocated_bytes;
  chunk.allocated = std::max(chunk.allocated, place.allocated_bytes);
}

void PlaceTracker::OnHole(uint64_t index) {
  ChunkState& chunk = chunks_.Ensure(index);
  chunk.length = chunk.log.LengthAfter(0);
}

// A power cut may undo an unsynced truncation on the replicas while the master keeps the smaller size. The
// stale bytes must not reappear when the file grows or is recovered, so truncate the chunk before writing.
// The same applies to a chunk that this client sealed and that was rolled back, and to one whose replicas
// exceed its recorded length because a writer died during a truncation.
void PlaceTracker::Cut(ChunkState& chunk, const ChunkPlace& place) {
  if (!lease_.writing()) return;
  std::optional<uint64_t> length;
  if (uncut_size_ != 0 && uncut_size_ / shape_.chunk_bytes() == place.index) {
    length = uncut_size_ % shape_.chunk_bytes();
    uncut_size_ = 0;
  } else if (chunk.place.chunk == place.chunk && chunk.place.sealed.epoch && place.sealed.epoch) {
    length = chunk.place.length;
  }
  const bool more = place.allocated_bytes >= place.length + kBlockBytes;
  if (more) length = std::min(length.value_or(place.length), place.length);
  if (!length || (place.length <= *length && !more)) return;
  buffer_.LogTruncationFirst(chunk, *length);
  ticker_.ArmIfActive();
}

}  // namespace cairn::client
