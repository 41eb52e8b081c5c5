#include "client/write/chunk_table.h"

#include <algorithm>
#include <bit>
#include <optional>

#include "common/check.h"
#include "common/checksum.h"

namespace cairn::client {
namespace {

// The layout of larger files is asked for when it is needed.
constexpr size_t kMaxLayoutChunks = 16;
constexpr size_t kChunksWithoutShortcuts = 16;

int64_t AllocatedChangeOf(const ChunkState& chunk) {
  const bool changed = (chunk.writer != nullptr && !chunk.writer->never_begun()) || chunk.has_unsent();
  if (!changed) return 0;
  const uint64_t end = std::max(chunk.length, chunk.dirty.end());
  const uint64_t most = (end + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
  const uint64_t dirty = (chunk.dirty.bytes() + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
  return static_cast<int64_t>(std::min(most, chunk.allocated + dirty)) -
         static_cast<int64_t>(chunk.place.allocated_bytes);
}

}  // namespace

ChunkState& ChunkTable::Ensure(uint64_t index) {
  if (ChunkState* chunk = Find(index)) return *chunk;
  if (chunks_.size() > kChunksWithoutShortcuts && shortcuts_.size() < 4 * chunks_.size())
    shortcuts_.assign(std::bit_ceil(8 * chunks_.size()), nullptr);
  return Visit(chunks_.try_emplace(index, layout_.Entry(index), pool_).first->second);
}

ChunkState* ChunkTable::Find(uint64_t index) {
  ChunkState* unused = nullptr;
  ChunkState*& shortcut = shortcuts_.empty() ? unused : shortcuts_[index & (shortcuts_.size() - 1)];
  if (shortcut == nullptr || shortcut->index != index) {
    const auto found = chunks_.find(index);
    if (found == chunks_.end()) return nullptr;
    shortcut = &found->second;
  }
  return &Visit(*shortcut);
}

ChunkState& ChunkTable::at(uint64_t index) {
  ChunkState* chunk = Find(index);
  CAIRN_CHECK(chunk != nullptr, "the chunk has an entry");
  return *chunk;
}

ChunkState* ChunkTable::FindById(ChunkId chunk) {
  const std::optional<uint64_t> index = layout_.IndexOf(chunk);
  return index ? Find(*index) : nullptr;
}

void ChunkTable::EraseFrom(uint64_t index) {
  (void)AllocatedChange();  // empties recount_; dropped chunks count as zero
  unsynced_.erase(unsynced_.lower_bound(index), unsynced_.end());
  if (index == 0) shortcuts_.clear();
  for (auto it = chunks_.lower_bound(index); it != chunks_.end(); it = chunks_.erase(it)) {
    if (!shortcuts_.empty()) shortcuts_[it->first & (shortcuts_.size() - 1)] = nullptr;
  }
  layout_.EraseFrom(index);
}

void ChunkTable::Update(ChunkState& chunk) {
  const auto list = [&](std::set<uint64_t>& index, bool& listed, bool wanted) {
    if (std::exchange(listed, wanted) == wanted) return;
    if (wanted) {
      index.insert(chunk.index);
    } else {
      index.erase(chunk.index);
    }
  };
  const auto order = [&](ByNumber& index, uint64_t& listed, uint64_t number) {
    if (listed == number) return;
    if (listed != 0) index.erase({listed, chunk.index});
    if (number != 0) index.emplace(number, chunk.index);
    listed = number;
  };
  const MutationLog& log = chunk.log;
  ChunkState::Indexed& indexed = Visit(chunk).indexed;
  list(active_, indexed.active, !chunk.dirty.empty() || !log.empty());
  list(buffered_, indexed.buffered, !chunk.dirty.empty() || (chunk.needs_pump && log.not_submitted() != 0));
  list(open_, indexed.open, chunk.writer != nullptr);
  list(retaining_, indexed.retaining, log.done_bytes() != 0);
  list(failed_, indexed.failed, chunk.failed && !chunk.clean());
  order(unconfirmed_, indexed.unconfirmed, log.first_undone());
  order(blocked_, indexed.blocked, chunk.blocked ? log.first_unsubmitted() : 0);
  pieces_ -= indexed.pieces;
  indexed.pieces = chunk.dirty.count() + log.not_submitted() + log.in_flight();
  pieces_ += indexed.pieces;
}

void ChunkTable::PruneUnsynced() {
  std::erase_if(unsynced_, [this](uint64_t index) {
    const ChunkState& chunk = at(index);
    if (chunk.writer == nullptr) return chunk.held_durably();
    return !chunk.writer->never_begun() && chunk.committed_durable_seq >= chunk.writer->last_seq();
  });
}

bool ChunkTable::AllSubmitted() {
  return buffered_.empty() && std::ranges::none_of(unconfirmed_, [this](const auto& entry) {
           return at(entry.second).has_unsent();
         });
}

bool ChunkTable::NumberDone(uint64_t index, uint64_t number) const {
  const auto found = chunks_.find(index);
  return found == chunks_.end() || found->second.log.DoneThrough(number);
}

int64_t ChunkTable::AllocatedChange() {
  for (ChunkState* chunk : recount_) {
    const int64_t change = AllocatedChangeOf(*chunk);
    allocated_change_ += change - std::exchange(chunk->indexed.allocated_change, change);
    chunk->indexed.recount = false;
  }
  recount_.clear();
  return allocated_change_;
}

std::vector<ChunkPlace> ChunkTable::SealedLayout() const {
  std::vector<ChunkPlace> layout;
  if (chunks_.size() > kMaxLayoutChunks) return layout;
  for (const auto& [index, chunk] : chunks_) {
    if (chunk.place.chunk && chunk.place.sealed.epoch && chunk.clean()) layout.push_back(chunk.place);
  }
  return layout;
}

ChunkState& ChunkTable::Visit(ChunkState& chunk) {
  counters_.chunk_visits.fetch_add(1, std::memory_order_relaxed);
  if (!std::exchange(chunk.indexed.recount, true)) recount_.push_back(&chunk);
  return chunk;
}

}  // namespace cairn::client
