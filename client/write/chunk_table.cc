#include "client/write/chunk_table.h"

#include <algorithm>
#include <optional>

#include "common/checksum.h"

namespace cairn::client {
namespace {

// The layout of larger files is asked for when it is needed.
constexpr size_t kMaxLayoutChunks = 16;

}  // namespace

ChunkState& ChunkTable::Ensure(uint64_t index) {
  if (ChunkState* chunk = Find(index)) return *chunk;
  return chunks_.try_emplace(index, layout_.Entry(index), pool_).first->second;
}

ChunkState* ChunkTable::Find(uint64_t index) {
  const auto found = chunks_.find(index);
  return found == chunks_.end() ? nullptr : &found->second;
}

ChunkState* ChunkTable::FindById(ChunkId chunk) {
  const std::optional<uint64_t> index = layout_.IndexOf(chunk);
  return index ? Find(*index) : nullptr;
}

void ChunkTable::EraseFrom(uint64_t index) {
  active_.erase(active_.lower_bound(index), active_.end());
  unsynced_.erase(unsynced_.lower_bound(index), unsynced_.end());
  chunks_.erase(chunks_.lower_bound(index), chunks_.end());
  layout_.EraseFrom(index);
}

void ChunkTable::PruneUnsynced() {
  std::erase_if(unsynced_, [](const auto& entry) {
    return entry.second->writer == nullptr && entry.second->held_durably();
  });
}

bool ChunkTable::AllClean() const {
  return std::all_of(active_.begin(), active_.end(),
                     [&](uint64_t index) { return chunks_.at(index).clean(); });
}

bool ChunkTable::NumberDone(uint64_t index, uint64_t number) const {
  const auto found = chunks_.find(index);
  return found == chunks_.end() || found->second.log.DoneThrough(number);
}

int64_t ChunkTable::AllocatedChange() const {
  int64_t change = 0;
  for (const auto& [index, chunk] : chunks_) {
    const bool changed = (chunk.writer != nullptr && !chunk.writer->never_begun()) || chunk.has_unsent();
    if (!changed) continue;
    const uint64_t end = std::max(chunk.length, chunk.dirty.end());
    const uint64_t most = (end + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
    const uint64_t dirty = (chunk.dirty.bytes() + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
    change += static_cast<int64_t>(std::min(most, chunk.allocated + dirty));
    change -= static_cast<int64_t>(chunk.place.allocated_bytes);
  }
  return change;
}

std::vector<ChunkPlace> ChunkTable::SealedLayout() const {
  std::vector<ChunkPlace> layout;
  if (chunks_.size() > kMaxLayoutChunks) return layout;
  for (const auto& [index, chunk] : chunks_) {
    if (chunk.place.chunk && chunk.place.sealed.epoch && chunk.clean()) layout.push_back(chunk.place);
  }
  return layout;
}

}  // namespace cairn::client
