#include "client/write/tail_keeper.h"

#include <utility>

namespace cairn::client {

void TailKeeper::Keep(ChunkState& chunk, replication::MutationKind kind, uint64_t offset, uint64_t length,
                      std::span<const std::byte> data) {
  if (written_ == nullptr) return;
  const bool write = kind == replication::MutationKind::kWrite;
  const uint64_t end = offset + length;
  if (write && chunk.tail_from && end <= *chunk.tail_from) return;  // in front of it
  const uint64_t from = end - end % WrittenTails::kPageBytes;
  // All of the page must be known: what lies in front of the end comes from this mutation, and nothing lies
  // behind.
  const bool whole = write && data.size() == length && end != from && offset <= from && end >= chunk.length;
  if (whole && chunk.layout.known && chunk.place.chunk) {
    written_->Put(chunk.place.chunk, from, data.subspan(from - offset));
    chunk.tail_from = from;
  } else {
    Forget(chunk);
  }
}

void TailKeeper::Forget(ChunkState& chunk) {
  if (std::exchange(chunk.tail_from, std::nullopt)) written_->Erase(chunk.place.chunk);
}

void TailKeeper::Seal(ChunkState& chunk, Stamp stamp) {
  if (std::exchange(chunk.tail_from, std::nullopt)) written_->Seal(chunk.place.chunk, stamp);
}

bool TailKeeper::Read(const ChunkState& chunk, uint64_t in_chunk, std::span<std::byte> out) const {
  if (written_ == nullptr || out.size() > WrittenTails::kPageBytes) return false;
  if (chunk.dirty.Overlaps(in_chunk, out.size())) return false;
  if (chunk.tail_from) return written_->Read(chunk.place.chunk, {}, in_chunk, out);
  const bool closed = chunk.writer == nullptr && chunk.log.empty() && chunk.place.sealed.epoch;
  return closed && written_->Read(chunk.place.chunk, chunk.place.sealed, in_chunk, out);
}

}  // namespace cairn::client
