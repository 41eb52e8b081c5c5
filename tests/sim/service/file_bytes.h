// What simulated files consist of. A file is a row of cells of 16 KiB; every write fills whole cells of one chunk, and a cell shows the
// write that filled it last. So a chunk of 64 KiB has four cells, a file of several chunks is judged as one, and one of a single large
// chunk (64 MiB) is as cheap to simulate.
//
// Clients write and read real bytes: a cell repeats the token of its write. Replicas keep only the list of mutations that they applied
// (`Content`, one token each). A client may join several writes in one mutation, so a table says what each did, and the cells can be had
// from the list: CellsAfter({write 0..2, write 2..4, truncate 3}) is {first, first, second}.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "tests/sim/checker.h"

namespace cairn::sim::service {

inline constexpr uint64_t kCellBytes = 16ull << 10;

// One write of an application. Writes that reach into another chunk are two of them.
struct Piece {
  NodeId client = 0;
  uint64_t number = 0;     // of the client's writes
  uint64_t first = 0;      // cell in the chunk
  uint64_t cells = 0;
};
uint64_t ToToken(const Piece& piece);
Piece FromToken(uint64_t token);

// By cell: the token of the write that it shows; 0: zeros.
using Cells = std::vector<uint64_t>;
// The bytes [offset, offset + length) of a row of cells; both are multiples of 8.
std::vector<std::byte> BytesOf(const Cells& cells, uint64_t offset, uint64_t length);
// nullopt: some cell is incomplete or does not repeat one token.
std::optional<Cells> CellsOf(std::span<const std::byte> bytes);

// The mutations of one run. Equal ones have equal tokens, so lists of tokens can be compared in place of bytes.
class MutationTable {
 public:
  struct Change {
    bool truncates = false;  // to `first` cells
    uint64_t first = 0;      // cell in the chunk
    Cells cells;
    auto operator<=>(const Change&) const = default;
  };
  uint64_t TokenOf(Change change);
  const Change& ChangeOf(uint64_t token) const { return changes_[token]; }
  // What the chunk shows, and how long it is, after these mutations.
  Cells CellsAfter(const Content& mutations) const;

 private:
  std::map<Change, uint64_t> tokens_;
  std::vector<Change> changes_{1};  // by token; 0, a mutation that is missing, changes nothing
};

// What a program that reads the whole file is shown.
struct FileView {
  uint64_t size = 0;  // in cells
  Cells cells;        // at most `size`; what follows is zeros
  // Puts the cells of a chunk that begins at `first` into their places, as far as the file reaches.
  void Put(uint64_t first, const Cells& chunk);
};

}  // namespace cairn::sim::service
