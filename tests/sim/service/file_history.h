// The changes of one file, and whether a read of it can be true: cell by cell (register.h), and for its size.
// Cells beyond the end count as zeros. Positions and sizes are in cells.
//
// Thread-safety: none.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/service/cells.h"
#include "tests/sim/service/register.h"

namespace cairn::sim::service {

struct FileChange : Change {
  enum class Kind : uint8_t { kWrite, kAppend, kPunch, kTruncate };

  uint64_t end() const { return *first + cells; }

  Kind kind = Kind::kWrite;
  std::optional<uint64_t> first;  // of a truncation: the size; of an append: unknown until it is placed
  uint64_t cells = 0;
};

struct FileView {
  bool operator==(const FileView&) const = default;

  uint64_t first = 0;
  std::vector<Cell> cells;
  bool at_end = false;
};

// The methods that return a string return the promise that is broken, or nothing.
class FileHistory {
 public:
  explicit FileHistory(Timeline* timeline) : timeline_(*timeline) {}

  FileChange& Begin(const Process& process, FileChange::Kind kind, std::optional<uint64_t> first,
                    uint64_t cells);
  std::string OnAppended(FileChange& append, uint64_t first);
  std::string Acknowledge(FileChange& change);
  // An fsync that began then has succeeded. It covers what anybody had acknowledged, and `own`.
  void OnSynced(Tick began, const std::vector<FileChange*>& own);
  std::string Observe(const FileView& view, const Observation& read);
  // Of the whole file after all faults. Whatever was lost, it ends in zeros only if a program made it so.
  std::string CheckEnd(const FileView& whole) const;
  // Whether it lacks its last write, although that was acknowledged.
  bool LacksLastWrite(const FileView& whole) const;
  // No other change can have come after this one.
  bool IsLast(const FileChange& change) const;

 private:
  void Grow(uint64_t cells);
  void Place(FileChange& change, uint64_t first);
  std::string ObserveCell(uint64_t at, Cell cell, const Observation& read);
  std::string ObserveSize(uint64_t size, const Observation& read) const;
  // Whether a truncation to less than `size` can have happened between these ticks.
  bool MayBeCut(uint64_t size, Tick after, Tick before) const;

  Timeline& timeline_;
  std::deque<FileChange> changes_;
  std::vector<Register> cells_;
};

}  // namespace cairn::sim::service
