// FileCore: the ends of files that are read again by whoever wrote them, without a request.
#include <utility>

#include "client/data/file_core.h"
#include "client/write/written_tails.h"

namespace cairn::client {
namespace {

// The layout of larger files is asked for when it is needed.
constexpr size_t kMaxLayoutChunks = 16;

}  // namespace

// Called with each mutation, before it counts.
void FileCore::KeepTailLocked(ChunkState& chunk, replication::MutationKind kind, uint64_t offset, uint64_t length,
                              std::span<const std::byte> data) {
  if (context_.written == nullptr) return;
  const bool write = kind == replication::MutationKind::kWrite;
  const uint64_t end = offset + length;
  if (write && chunk.tail_from && end <= *chunk.tail_from) return;  // in front of it
  const uint64_t from = end - end % WrittenTails::kPageBytes;
  // All of the page must be known: what lies in front of the end comes from this mutation, and nothing lies behind.
  const bool whole = write && data.size() == length && end != from && offset <= from && end >= chunk.length;
  if (whole && chunk.place_known && chunk.place.chunk) {
    context_.written->Put(chunk.place.chunk, from, data.subspan(from - offset));
    chunk.tail_from = from;
  } else {
    ForgetTailLocked(chunk);
  }
}

void FileCore::ForgetTailLocked(ChunkState& chunk) {
  if (std::exchange(chunk.tail_from, std::nullopt)) context_.written->Erase(chunk.place.chunk);
}

// The chunk is closed at `stamp`, and nothing was written to it since.
void FileCore::SealTailLocked(ChunkState& chunk, Stamp stamp) {
  if (std::exchange(chunk.tail_from, std::nullopt)) context_.written->Seal(chunk.place.chunk, stamp);
}

bool FileCore::ReadTailLocked(uint64_t offset, std::span<std::byte> out) const {
  const uint64_t in_chunk = offset % chunk_bytes_;
  if (context_.written == nullptr || out.size() > WrittenTails::kPageBytes || in_chunk + out.size() > chunk_bytes_)
    return false;
  const auto found = chunks_.find(offset / chunk_bytes_);
  if (found == chunks_.end()) return false;
  const ChunkState& chunk = *found->second;
  if (chunk.dirty.Overlaps(in_chunk, out.size())) return false;
  if (chunk.tail_from) return context_.written->Read(chunk.place.chunk, {}, in_chunk, out);
  const bool closed = chunk.writer == nullptr && chunk.log.empty() && chunk.place.sealed.epoch;
  return closed && context_.written->Read(chunk.place.chunk, chunk.place.sealed, in_chunk, out);
}

std::vector<ChunkPlace> FileCore::SealedLayout() const {
  std::lock_guard lock(mu_);
  std::vector<ChunkPlace> layout;
  if (chunks_.size() > kMaxLayoutChunks) return layout;
  for (const auto& [index, chunk] : chunks_) {
    if (chunk->place.chunk && chunk->place.sealed.epoch && chunk->clean()) layout.push_back(chunk->place);
  }
  return layout;
}

}  // namespace cairn::client
