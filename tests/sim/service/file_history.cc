#include "tests/sim/service/file_history.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::service {

using enum FileChange::Kind;

FileChange& FileHistory::Begin(const Process& process, FileChange::Kind kind, std::optional<uint64_t> first,
                               uint64_t cells) {
  constexpr const char* kKinds[] = {"write", "append", "hole", "truncation", "copy"};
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

FileCopy FileHistory::BeginCopy(const Process& process, uint64_t first, uint64_t cells, FileHistory& source,
                                uint64_t source_first) {
  source.Grow(source_first + cells);
  const FileCopy copy{Begin(process, kCopy, first, cells), Begin(process, kCopy, std::nullopt, 0)};
  for (FileChange* change : {&copy.asked, &copy.reported}) {
    change->source = &source;
    change->source_first = source_first;
  }
  copy.reported.refused = true;
  return copy;
}

void FileHistory::OnCopied(const FileCopy& copy, uint64_t cells, bool exact) {
  copy.asked.refused = exact || cells == 0 || cells == copy.asked.cells;
  if (cells == 0) return;
  copy.reported.refused = false;
  copy.reported.cells = cells;
  Place(copy.reported, *copy.asked.first);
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
  if (change.kind == kCopy) copies_.push_back(&change);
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
  if (timeline_.LossOf(change.began) != Excuse::kNone) return {};
  if (!change.missed_by.empty())
    return change.name + " is acknowledged, but was missing for " + change.missed_by;
  for (const FileChange& other : changes_) {
    if (&other == &change || change.kind != kAppend || other.kind != kAppend ||
        other.acknowledged == kNever || timeline_.LossOf(other.began) != Excuse::kNone)
      continue;
    const uint64_t overlap = std::max(*change.first, *other.first);
    if (overlap < std::min(change.end(), other.end()) &&
        !MayBeCut(overlap + 1, std::min(change.began, other.began), kNever))
      return change.name + " overlaps " + other.name;
  }
  return {};
}

Excuse FileHistory::OnSynced(Tick began, const std::vector<FileChange*>& own) {
  for (FileChange* change : own) change->synced_by_writer = true;
  Excuse too_late = Excuse::kNone;
  for (FileChange& change : changes_) {
    const bool covered = change.acknowledged < began || std::ranges::count(own, &change) != 0;
    if (!covered || change.synced != kNever) continue;
    const Excuse loss = timeline_.LossOf(change.began);
    if (loss == Excuse::kNone) change.synced = timeline_.Now();
    too_late = FirstExcuse(too_late, loss);
  }
  return too_late;
}

bool FileHistory::IsLast(const FileChange& change) const {
  return std::ranges::all_of(
      changes_, [&](const FileChange& each) { return &each == &change || each.ended < change.began; });
}

FileChange* FileHistory::WriteOf(Cell cell) {
  const auto write = std::ranges::lower_bound(changes_, cell.write, {}, &Change::began);
  return cell.write != 0 && write != changes_.end() && write->value == cell.write ? &*write : nullptr;
}

bool FileHistory::Explains(const FileChange& change, uint64_t at, Cell cell) {
  if (change.kind != kCopy)
    return change.value == cell.write && (cell == Cell() || *change.first + cell.index == at);
  // True for now, since two copies that run at once may be each other's sources.
  Verdict& known = explained_[{change.began, at, cell.write, cell.index}];
  if (known.valid_through >= reads_) return known.explains;
  const Tick ended = std::min(change.ended, change.process->died);
  known = {.explains = true, .valid_through = ended == kNever ? reads_ : UINT64_MAX};
  const Observation read{change.name, change.process, change.began, ended, /*binds=*/false, /*real=*/false};
  known.explains = change.source->ObserveCell(at - *change.first + change.source_first, cell, read).empty();
  return known.explains;
}

std::string FileHistory::ObserveCell(uint64_t at, Cell cell, const Observation& read) {
  const bool copied_to = std::ranges::any_of(
      copies_, [at](const FileChange* copy) { return *copy->first <= at && at < copy->end(); });
  FileChange* write = WriteOf(cell);
  if (write != nullptr && !write->first) {
    if (copied_to || !read.real) return {};  // it does not tell where that append went
    if (cell.index <= at) Place(*write, at - cell.index);
  }
  if (cell != Cell() && !copied_to) {
    if (write == nullptr || cell.index > at) return "bytes of another file";
    if (*write->first + cell.index != at) return write->name + " at a wrong offset";
  }
  return cells_[at].Observe(cell.write, read, timeline_, [&](const Change& change) {
    // All but the initial state are changes of this file.
    return change.began == 0 ? cell == Cell() : Explains(static_cast<const FileChange&>(change), at, cell);
  });
}

std::string FileHistory::Observe(const FileView& view, const Observation& read) {
  const uint64_t end = view.first + view.cells.size();
  Grow(end);
  ++reads_;
  for (uint64_t at = view.first; at < (view.at_end ? cells_.size() : end); ++at) {
    const std::string wrong = ObserveCell(at, at < end ? view.cells[at - view.first] : Cell(), read);
    if (!wrong.empty())
      return fmt::format("in cell {}{}, {} sees {}", at, at < end ? "" : " beyond the end", read.reader,
                         wrong);
  }
  return view.at_end && !view.cells.empty() && timeline_.AnyLoss() == Excuse::kNone ? ObserveSize(end, read)
                                                                                    : "";
}

Excuse FileHistory::ExcuseOf(const FileView& view, const Observation& read) const {
  if (timeline_.AnyLoss() == Excuse::kNone) return Excuse::kNone;
  const uint64_t end = view.at_end ? cells_.size() : std::min(cells_.size(), view.first + view.cells.size());
  Excuse excuse = Excuse::kNone;
  for (uint64_t at = view.first; at < end && excuse == Excuse::kNone; ++at)
    excuse = cells_[at].ExcuseOf(read, timeline_);
  return excuse;
}

bool FileHistory::ShowsCopy(const FileView& view, const Observation& read) const {
  return std::ranges::any_of(copies_, [&](const FileChange* copy) {
    return copy->succeeded < read.began && *copy->first < view.first + view.cells.size() &&
           view.first < copy->end();
  });
}

std::string FileHistory::CheckEnd(const FileView& whole) const {
  const uint64_t size = whole.cells.size();
  if (size == 0 || whole.cells.back() != Cell()) return {};
  // A truncation that a power cut undid may uncover a hole.
  const bool explained = std::ranges::any_of(changes_, [&](const FileChange& each) {
    if (each.kind == kTruncate) return *each.first != 0 && *each.first <= size;
    return (each.kind == kPunch || each.kind == kCopy) && !each.refused && *each.first < size &&
           size <= each.end();
  });
  return explained ? "" : fmt::format("it ends at cell {} in zeros that nobody wrote", size);
}

const FileChange* FileHistory::LastWrite() const {
  if (changes_.empty()) return nullptr;
  const FileChange& last = changes_.back();
  return last.value != 0 && last.acknowledged != kNever && IsLast(last) ? &last : nullptr;
}

bool FileHistory::IsCutOff(const FileChange& change, uint64_t size, const Observation& read) const {
  return change.kind != kPunch && change.first && change.end() > size && change.synced < read.began &&
         !MayBeCut(size + 1, change.began, read.ended);
}

// No replica records growth without bytes, and a close does not wait for the master. The cells show whether
// more than a hole is missing.
Excuse FileHistory::WhyGrowthMayBeLost(const FileChange& change) const {
  if (change.kind == kTruncate) return Excuse::kGrownByTruncation;
  return ExcuseIf(change.kind == kCopy && !change.synced_by_writer && timeline_.ClientLostAfter(change.began),
                  Excuse::kGrownByHole);
}

Excuse FileHistory::ExcuseOfSize(uint64_t size, const Observation& read) const {
  Excuse excuse = timeline_.AnyLoss();
  for (const FileChange& each : changes_) {
    if (excuse == Excuse::kNone && IsCutOff(each, size, read)) excuse = WhyGrowthMayBeLost(each);
  }
  return excuse;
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
    if (IsCutOff(each, size, read) && WhyGrowthMayBeLost(each) == Excuse::kNone)
      return fmt::format("{} sees {} cells, fewer than after the synced {}", read.reader, size, each.name);
  }
  return explained ? ""
                   : fmt::format("{} sees a size of {} cells, which nobody gave the file", read.reader, size);
}

}  // namespace cairn::sim::service
