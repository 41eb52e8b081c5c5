// The changes of one file, and whether a read of it can be true: cell by cell (register.h), and for its size.
// Cells beyond the end count as zeros. Positions and sizes are in cells. A copy may leave in each cell
// whatever a read of its source could have shown there during the call.
//
// Thread-safety: none.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "tests/sim/service/cells.h"
#include "tests/sim/service/register.h"

namespace cairn::sim::service {

class FileHistory;

struct FileChange : Change {
  enum class Kind : uint8_t { kWrite, kAppend, kPunch, kTruncate, kCopy };

  uint64_t end() const { return *first + cells; }

  Kind kind = Kind::kWrite;
  std::optional<uint64_t> first;  // of a truncation: the size; of an append: unknown until it is placed
  uint64_t cells = 0;
  FileHistory* source = nullptr;  // of a copy
  uint64_t source_first = 0;
  bool synced_by_writer = false;
};

// A copy that ends early may have changed more than it reports.
struct FileCopy {
  FileChange& asked;     // never succeeds
  FileChange& reported;  // has no place until the call returns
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
  FileCopy BeginCopy(const Process& process, uint64_t first, uint64_t cells, FileHistory& source,
                     uint64_t source_first);
  // The call has returned this count. `exact`: it met no error that it did not return.
  void OnCopied(const FileCopy& copy, uint64_t cells, bool exact);
  std::string OnAppended(FileChange& append, uint64_t first);
  std::string Acknowledge(FileChange& change);
  // An fsync that began then has succeeded. It covers what anybody had acknowledged, and `own`.
  // Returns why it may have come too late for some of that.
  Excuse OnSynced(Tick began, const std::vector<FileChange*>& own);
  std::string Observe(const FileView& view, const Observation& read);
  // Why that read need not show all acknowledged changes.
  Excuse ExcuseOf(const FileView& view, const Observation& read) const;
  // Why a file of this size need not reach to the end of each synced change.
  Excuse ExcuseOfSize(uint64_t size, const Observation& read) const;
  bool ShowsCopy(const FileView& view, const Observation& read) const;
  // Of the whole file after all faults. Whatever was lost, it ends in zeros only if a program made it so.
  std::string CheckEnd(const FileView& whole) const;
  // Null unless the last change is an acknowledged write.
  const FileChange* LastWrite() const;
  // No other change can have come after this one.
  bool IsLast(const FileChange& change) const;

 private:
  struct Verdict {
    bool explains = false;
    uint64_t valid_through = 0;  // as reads_. The source of a copy that is still running can change
  };

  void Grow(uint64_t cells);
  void Place(FileChange& change, uint64_t first);
  std::string ObserveCell(uint64_t at, Cell cell, const Observation& read);
  bool Explains(const FileChange& change, uint64_t at, Cell cell);
  // Null if the cell is zeros, or came from another file.
  FileChange* WriteOf(Cell cell);
  std::string ObserveSize(uint64_t size, const Observation& read) const;
  // Whether the file was longer than `size` after this synced change, and no truncation explains that.
  bool IsCutOff(const FileChange& change, uint64_t size, const Observation& read) const;
  Excuse WhyGrowthMayBeLost(const FileChange& change) const;
  // Whether a truncation to less than `size` can have happened between these ticks.
  bool MayBeCut(uint64_t size, Tick after, Tick before) const;

  Timeline& timeline_;
  std::deque<FileChange> changes_;
  std::vector<Register> cells_;
  std::vector<const FileChange*> copies_;
  // By copy, position, and the cell's write and index. Chains of copies would take exponential time
  // otherwise.
  std::map<std::tuple<Tick, uint64_t, uint32_t, uint16_t>, Verdict> explained_;
  static inline uint64_t reads_ = 0;  // of all files, since copies lead from one to another
};

}  // namespace cairn::sim::service
