#include "tests/sim/service/file_history.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::service {

using enum FileChange::Kind;

FileChange& FileHistory::Begin(const Process& process, FileChange::Kind kind, std::optional<uint64_t> first,
                               uint64_t cells) {
  constexpr const char* kKinds[] = {"write", "append", "hole", "truncation"};
  const Tick now = timeline_.Now();
  const Change change{
      .name = fmt::format("{} {} of {}", kKinds[static_cast<int>(kind)], now, NodeName(process.node)),
      .process = &process,
      .value = kind == kWrite || kind == kAppend ? now : 0,
      .logged = kind == kTruncate,
      .began = now};
  FileChange& added = changes_.emplace_back(FileChange{change, kind, std::nullopt, cells});
  if (first) Place(added, *first);
  return added;
}

void FileHistory::Grow(uint64_t cells) {
  for (uint64_t at = cells_.size(); at < cells; ++at) {
    cells_.emplace_back();
    for (FileChange& change : changes_) {
      if (change.kind == kTruncate && change.first && *change.first <= at) cells_[at].Add(&change);
    }
  }
}

void FileHistory::Place(FileChange& change, uint64_t first) {
  Grow(first + change.cells);
  change.first = first;
  for (uint64_t at = first; at < (change.kind == kTruncate ? cells_.size() : change.end()); ++at)
    cells_[at].Add(&change);
}

std::string FileHistory::OnAppended(FileChange& append, uint64_t first) {
  if (!append.first) Place(append, first);
  if (append.first != first) return append.name + " was read at another offset than its writer was told";
  return Observe({.first = first, .at_end = true},
                 {append.name, append.process, append.began, timeline_.Now(), /*binds=*/false});
}

bool FileHistory::MayBeCut(uint64_t size, Tick after, Tick before) const {
  return std::ranges::any_of(changes_, [&](const FileChange& each) {
    return each.kind == kTruncate && *each.first < size && each.ended > after && each.began < before;
  });
}

std::string FileHistory::Acknowledge(FileChange& change) {
  change.acknowledged = std::min(change.acknowledged, timeline_.Now());
  if (timeline_.MayLose()) return {};
  if (!change.missed_by.empty())
    return change.name + " is acknowledged, but was missing for " + change.missed_by;
  for (const FileChange& other : changes_) {
    if (&other == &change || change.kind != kAppend || other.kind != kAppend || other.acknowledged == kNever)
      continue;
    const uint64_t overlap = std::max(*change.first, *other.first);
    if (overlap < std::min(change.end(), other.end()) &&
        !MayBeCut(overlap + 1, std::min(change.began, other.began), kNever))
      return change.name + " overlaps " + other.name;
  }
  return {};
}

void FileHistory::OnSynced(Tick began, const std::vector<FileChange*>& own) {
  for (FileChange& change : changes_) {
    const bool covered = change.acknowledged < began || std::ranges::count(own, &change) != 0;
    if (covered && !timeline_.MayHaveLost(change.began))
      change.synced = std::min(change.synced, timeline_.Now());
  }
}

bool FileHistory::IsLast(const FileChange& change) const {
  return std::ranges::all_of(
      changes_, [&](const FileChange& each) { return &each == &change || each.ended < change.began; });
}

std::string FileHistory::ObserveCell(uint64_t at, Cell cell, const Observation& read) {
  if (cell != Cell()) {
    const auto write = std::ranges::lower_bound(changes_, cell.write, {}, &Change::began);
    if (write == changes_.end() || write->value != cell.write || cell.index > at)
      return "bytes of another file";
    if (!write->first) Place(*write, at - cell.index);
    if (*write->first + cell.index != at) return write->name + " at a wrong offset";
  }
  return cells_[at].Observe(cell.write, read, timeline_);
}

std::string FileHistory::Observe(const FileView& view, const Observation& read) {
  const uint64_t end = view.first + view.cells.size();
  Grow(end);
  for (uint64_t at = view.first; at < (view.at_end ? cells_.size() : end); ++at) {
    const std::string wrong = ObserveCell(at, at < end ? view.cells[at - view.first] : Cell(), read);
    if (!wrong.empty())
      return fmt::format("in cell {}{}, {} sees {}", at, at < end ? "" : " beyond the end", read.reader,
                         wrong);
  }
  return view.at_end && !view.cells.empty() && !timeline_.MayLose() ? ObserveSize(end, read) : "";
}

std::string FileHistory::CheckEnd(const FileView& whole) const {
  const uint64_t size = whole.cells.size();
  if (size == 0 || whole.cells.back() != Cell()) return {};
  // A truncation that a power cut undid may uncover a hole.
  const bool explained = std::ranges::any_of(changes_, [&](const FileChange& each) {
    if (each.kind == kTruncate) return *each.first != 0 && *each.first <= size;
    return each.kind == kPunch && *each.first < size && size <= each.end();
  });
  return explained ? "" : fmt::format("it ends at cell {} in zeros that nobody wrote", size);
}

bool FileHistory::LacksLastWrite(const FileView& whole) const {
  if (changes_.empty()) return false;
  const FileChange& last = changes_.back();
  if (last.value == 0 || last.acknowledged == kNever || !IsLast(last)) return false;
  return last.end() > whole.cells.size() || whole.cells[last.end() - 1].write != last.value;
}

std::string FileHistory::ObserveSize(uint64_t size, const Observation& read) const {
  Tick cut = 0;  // when the last truncation to less began that was complete before the read
  for (const FileChange& each : changes_) {
    if (each.kind == kTruncate && *each.first < size && each.succeeded < read.began) cut = each.began;
  }
  bool explained = false;
  for (const FileChange& each : changes_) {
    if (each.kind == kPunch || each.refused || each.ended < cut) continue;
    explained |= !each.first || each.end() == size || (*each.first < size && size < each.end());
    if (each.first && each.end() > size && each.synced < read.began && each.kind != kTruncate &&
        !MayBeCut(size + 1, each.began, read.ended))
      return fmt::format("{} sees {} cells, fewer than after the synced {}", read.reader, size, each.name);
  }
  return explained ? ""
                   : fmt::format("{} sees a size of {} cells, which nobody gave the file", read.reader, size);
}

}  // namespace cairn::sim::service
