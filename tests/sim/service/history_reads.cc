// History: whether what a read showed can be true, cell by cell and for the size.
#include <algorithm>
#include <utility>

#include "tests/sim/service/history.h"

namespace cairn::sim::service {

History::ReadMark History::OnReadStart(InodeId inode) const {
  ReadMark mark{.inode = inode, .start = world_.now()};
  const auto found = files_.find(inode);
  if (found == files_.end()) return mark;
  mark.promised.reserve(found->second.writes.size());
  for (const Write& write : found->second.writes) mark.promised.push_back(write.acknowledged || write.shown);
  return mark;
}

std::vector<uint64_t> History::Readable(InodeId inode) const {
  std::vector<uint64_t> tokens;
  const auto found = files_.find(inode);
  if (found == files_.end() || MayLose()) return tokens;
  for (const Write& write : found->second.writes) {
    const bool may_be_lost = write.excused && !write.acknowledged && !write.shown;
    if (!write.gone && !write.told_lost && !may_be_lost) tokens.push_back(write.token);
  }
  return tokens;
}

void History::OnReadDone(const ReadMark& mark, const FileView& view, const std::string& who, bool own) {
  world_.Trace(who + " has read " + std::to_string(view.size) + " cells of " + Name(mark.inode));
  Shown shown;
  if (!LookAtShown(mark, view, who, own, &shown)) return;
  for (size_t place = 0; place < mark.promised.size(); ++place) {
    if (!LookAtMissing(mark, place, view, shown, who)) return;
  }
  if (!MayLose()) LookAtSize(mark, view.size, who);
}

bool History::LookAtShown(const ReadMark& mark, const FileView& view, const std::string& who, bool own, Shown* shown) {
  File& file = files_[mark.inode];
  shown->resize(view.cells.size(), 0);
  const auto wrong = [&](uint64_t token, uint64_t cell, const std::string& why) {
    Fail("promise 2: " + who + " read " + WriteName(token) + " in cell " + std::to_string(cell) + " of " + Name(mark.inode) + ", " + why);
    return false;
  };
  for (uint64_t cell = 0; cell < view.cells.size(); ++cell) {
    const uint64_t token = view.cells[cell];
    if (token == 0) continue;
    const auto found = file.places.find(token);
    if (found == file.places.end()) return wrong(token, cell, "which is not of that file");
    Write& write = file.writes[found->second];
    if (cell < write.first || cell >= write.end) return wrong(token, cell, "where it did not write");
    if (write.gone || (cell >= write.cut_at && !MayLose())) return wrong(token, cell, "which was missing in an earlier read");
    if (!MayLose() && WasTruncated(file, found->second, cell, mark.start)) return wrong(token, cell, "which had been truncated away");
    if (!own) write.shown = true;
    (*shown)[cell] = found->second + 1;
  }
  return true;
}

bool History::LookAtMissing(const ReadMark& mark, size_t place, const FileView& view, const Shown& shown, const std::string& who) {
  File& file = files_[mark.inode];
  Write& write = file.writes[place];
  const bool extension = write.first == write.end;
  if (write.gone || (extension && (view.size >= write.end || write.cut_at < write.end))) return true;
  bool seen = false;  // some of it
  for (uint64_t cell = extension ? write.end - 1 : write.first; cell < std::min(write.end, write.cut_at); ++cell) {
    const size_t instead = cell < shown.size() ? shown[cell] : 0;
    seen = seen || instead == place + 1;
    if (instead > place) continue;
    const bool promised = mark.promised[place];
    const bool excused = (write.excused && !promised) || (!write.fsynced && (write.told_lost || MayLose()));
    // Zeros: it was cut off, if it is not lost altogether.
    if (instead == 0 && CutOff(file, place, cell, shown, /*settle=*/!excused || seen, world_.now())) {
      world_.Mark("a write was truncated away");
      write.cut_at = cell;
      return true;
    }
    if (!excused || seen) {
      Fail(std::string(write.fsynced ? "promise 3: fsynced " : promised ? "promise 2: acknowledged " : "promise of coherence: finished ") +
           WriteName(write.token) + " is missing in cell " + std::to_string(cell) + " of " + Name(mark.inode) + " as read by " + who + " (" +
           std::to_string(view.size) + " cells; shown instead: " + (instead == 0 ? "zeros" : WriteName(file.writes[instead - 1].token)) + ")");
      return false;
    }
    world_.Mark("a write was lost, as it may be");
    write.gone = true;
    return true;
  }
  return true;
}

// Somebody gave the file that size, and it was not taken back.
void History::LookAtSize(const ReadMark& mark, uint64_t size, const std::string& who) {
  const File& file = files_[mark.inode];
  if (size == 0) return;
  for (size_t place = 0; place < file.writes.size(); ++place) {
    const Write& write = file.writes[place];
    if (write.end == size && !write.gone && write.cut_at >= size && !WasTruncated(file, place, size - 1, mark.start)) return;
  }
  const auto& cuts = file.truncations;
  for (size_t i = 0; i < cuts.size(); ++i) {
    if (cuts[i].size != size || cuts[i].high == 0) continue;
    const bool replaced = cuts[i].done && std::any_of(cuts.begin() + static_cast<ptrdiff_t>(i) + 1, cuts.end(), [&](const Truncation& later) {
                            return later.size < size && later.done && *later.done < mark.start && later.began > *cuts[i].done;
                          });
    if (!replaced) return;
  }
  Fail("promise 2: " + who + " found " + Name(mark.inode) + " to have " + std::to_string(size) + " cells, and nobody gave it that size");
}

// --- Truncations ---

size_t History::OnTruncateStart(InodeId inode, uint64_t size) {
  File& file = files_[inode];
  file.truncations.push_back({.size = size, .began = world_.now(), .covers = file.writes.size()});
  return file.truncations.size() - 1;
}
void History::OnTruncated(InodeId inode, size_t truncation) {
  world_.Trace(Name(inode) + " is truncated to " + std::to_string(files_[inode].truncations[truncation].size));
  Truncation& done = files_[inode].truncations[truncation];
  done.done = world_.now();
  done.high = std::min(done.high, std::max<size_t>(files_[inode].writes.size(), 1));  // excuses nothing written later; 0 means refused
}
void History::OnTruncateFailed(InodeId inode, size_t truncation) {
  Truncation& failed = files_[inode].truncations[truncation];
  if (failed.low > 0 && !MayLose()) return Fail("a truncation of " + Name(inode) + " that was refused has been carried out");
  failed.high = 0;
}

bool History::WasTruncated(const File& file, size_t place, uint64_t cell, int64_t start) {
  return std::any_of(file.truncations.begin(), file.truncations.end(), [&](const Truncation& each) {
    if (each.size > cell) return false;
    return (place < each.covers && each.done && *each.done < start) || (place < each.low && each.seen < start);
  });
}

// One truncation cuts once: what was written after somebody had seen its effect is not its doing. That is known only where it can have been
// no other one.
bool History::CutOff(File& file, size_t place, uint64_t cell, const Shown& shown, bool settle, int64_t now) {
  Truncation* only = nullptr;
  size_t count = 0;
  for (Truncation& each : file.truncations) {
    if (each.size > cell || place >= each.high) continue;
    only = &each;
    ++count;
  }
  if (count != 1 || !settle) return count != 0;
  only->low = std::max(only->low, place + 1);
  only->seen = std::min(only->seen, now);
  for (uint64_t after = only->size; after < shown.size(); ++after) {
    if (shown[after] != 0) only->high = std::min(only->high, shown[after] - 1);
  }
  return true;
}

}  // namespace cairn::sim::service
