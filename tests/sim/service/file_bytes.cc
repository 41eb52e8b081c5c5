#include "tests/sim/service/file_bytes.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "common/check.h"

namespace cairn::sim::service {
namespace {

// From the top: client 8 bits, first 13, cells 6, number 36.
constexpr int kNumberBits = 36;
constexpr int kCellsAt = kNumberBits;
constexpr int kFirstAt = kCellsAt + 6;
constexpr int kClientAt = kFirstAt + 13;

uint64_t Bits(uint64_t token, int at, int count) { return token >> at & ((uint64_t{1} << count) - 1); }

}  // namespace

uint64_t ToToken(const Piece& piece) {
  CAIRN_CHECK(piece.cells < 64 && piece.first < 8192, "the piece does not fit into a token");
  return static_cast<uint64_t>(piece.client) << kClientAt | piece.first << kFirstAt | piece.cells << kCellsAt | piece.number;
}

Piece FromToken(uint64_t token) {
  return {.client = static_cast<NodeId>(Bits(token, kClientAt, 8)),
          .number = Bits(token, 0, kNumberBits),
          .first = Bits(token, kFirstAt, 13),
          .cells = Bits(token, kCellsAt, 6)};
}

std::vector<std::byte> BytesOf(const Cells& cells, uint64_t offset, uint64_t length) {
  std::vector<std::byte> bytes(length);
  for (uint64_t at = 0; at < length;) {
    const uint64_t count = std::min(length - at, kCellBytes - (offset + at) % kCellBytes);
    std::memcpy(&bytes[at], &cells[(offset + at) / kCellBytes], sizeof(uint64_t));
    for (uint64_t filled = sizeof(uint64_t); filled < count; filled *= 2) std::memcpy(&bytes[at + filled], &bytes[at], std::min(filled, count - filled));
    at += count;
  }
  return bytes;
}

std::optional<Cells> CellsOf(std::span<const std::byte> bytes) {
  if (bytes.size() % kCellBytes != 0) return std::nullopt;
  Cells cells(bytes.size() / kCellBytes);
  for (size_t i = 0; i < cells.size(); ++i) {
    const std::byte* cell = &bytes[i * kCellBytes];
    if (std::memcmp(cell, cell + sizeof(uint64_t), kCellBytes - sizeof(uint64_t)) != 0) return std::nullopt;
    std::memcpy(&cells[i], cell, sizeof(uint64_t));
  }
  return cells;
}

uint64_t MutationTable::TokenOf(Change change) {
  const auto [known, fresh] = tokens_.try_emplace(change, changes_.size());
  if (fresh) changes_.push_back(std::move(change));
  return known->second;
}

Cells MutationTable::CellsAfter(const Content& mutations) const {
  Cells cells;
  for (const uint64_t token : mutations) {
    const Change& change = changes_[token];
    cells.resize(change.truncates ? change.first : std::max<uint64_t>(cells.size(), change.first + change.cells.size()), 0);
    std::ranges::copy(change.cells, cells.begin() + static_cast<ptrdiff_t>(change.first));
  }
  return cells;
}

void FileView::Put(uint64_t first, const Cells& chunk) {
  if (first >= size) return;
  const uint64_t count = std::min<uint64_t>(chunk.size(), size - first);
  cells.resize(std::max<uint64_t>(cells.size(), first + count), 0);
  std::copy_n(chunk.begin(), count, cells.begin() + static_cast<ptrdiff_t>(first));
}

}  // namespace cairn::sim::service
