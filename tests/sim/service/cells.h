// What simulated files consist of. A cell is half a block, so that writes also merge into stored blocks. It
// repeats one word, which names the write that filled it and its place in that write.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>
#include <vector>

namespace cairn::sim::service {

inline constexpr uint64_t kCellBytes = 2048;
// The files of QueueUser have such numbers, apart from the timeline's, and end anywhere in a cell.
inline constexpr uint32_t kFirstQueuedWrite = 0xFFFF0000;

struct Cell {
  bool operator==(const Cell&) const = default;

  uint32_t write = 0;  // 0: zeros
  uint16_t index = 0;
  uint16_t writer = 0;  // its node
};

inline std::vector<std::byte> BytesOfWrite(Cell first, uint64_t cells) {
  std::vector<std::byte> bytes(cells * kCellBytes);
  for (Cell cell = first; cell.index != cells; ++cell.index) {
    std::byte* to = &bytes[cell.index * kCellBytes];
    std::memcpy(to, &cell, sizeof(cell));
    for (size_t filled = sizeof(cell); filled < kCellBytes; filled *= 2) std::memcpy(to + filled, to, filled);
  }
  return bytes;
}

// Nullopt if some cell is incomplete or does not repeat one word.
inline std::optional<std::vector<Cell>> CellsOf(std::span<const std::byte> bytes) {
  if (bytes.size() % kCellBytes != 0) return std::nullopt;
  std::vector<Cell> cells(bytes.size() / kCellBytes);
  for (size_t i = 0; i < cells.size(); ++i) {
    const std::byte* from = &bytes[i * kCellBytes];
    if (std::memcmp(from, from + sizeof(Cell), kCellBytes - sizeof(Cell)) != 0) return std::nullopt;
    std::memcpy(&cells[i], from, sizeof(Cell));
  }
  return cells;
}

}  // namespace cairn::sim::service
