#include "tests/sim/service/file_user.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace cairn::sim::service {
namespace {

std::string InodeName(InodeId inode) { return "inode " + std::to_string(inode.value()); }

}  // namespace

void FileUser::Step(const App& app) {
  Result<OpenFile> file = Open(app);
  if (!file.ok()) return;
  for (int64_t left = world_.Between(1, world_.Chance(100) ? 20 : 4); left > 0; --left) {
    Act(*file);
    if (world_.Chance(500)) site_.Pause(world_.Chance(30) ? 2'500 : 60);
  }
  Flushed(*file, "close", app.client.Close(file->handle));
}

Result<FileUser::OpenFile> FileUser::Open(const App& app) {
  const std::string name = kFileNames[world_.Random(options_.files)];
  client::OpenFlags flags;
  if (world_.Chance(600)) {
    flags = {.write = true,
             .append = !options_.holes || world_.Chance(options_.append_permille),
             .direct = world_.Chance(100),
             .sync = world_.Chance(30)};
  }
  const Result<client::Entry> entry = names_.Lookup(app, name);
  if (entry.code() == StatusCode::kNotFound && flags.write) {
    CAIRN_ASSIGN_OR_RETURN(const client::Created made, names_.Create(app, name, flags));
    return OpenFile{app, made.entry.attr.inode, made.handle, flags, 0};
  }
  CAIRN_RETURN_IF_ERROR(entry.status());
  const Result<client::Handle> handle = app.client.Open(app.caller, entry->attr.inode, flags);
  if (!site_.Note(app, "open of " + InodeName(entry->attr.inode), handle.status())) return handle.status();
  return OpenFile{app, entry->attr.inode, *handle, flags, entry->attr.size / kCellBytes};
}

void FileUser::Act(OpenFile& file) {
  if (world_.Chance(80)) return Sync(file);
  if (!file.flags.write || world_.Chance(150)) return Read(file);
  if (world_.Chance(options_.truncate_permille)) return Truncate(file);
  if (options_.holes && world_.Chance(30)) return Punch(file);
  const bool copies = options_.copies && !file.flags.append && world_.Chance(500);
  if (!copies || !Copy(file)) Write(file);
  if (world_.Chance(250)) Flushed(file, "flush", file.app.client.Flush(file.handle));
}

uint64_t FileUser::NextPosition(const OpenFile& file) {
  return file.size < options_.span_cells && world_.Chance(500) ? file.size
                                                               : world_.Random(options_.span_cells);
}

void FileUser::Write(OpenFile& file) {
  constexpr uint64_t kSplitCells = 200;  // the client splits a write of this size into several mutations
  uint64_t cells = world_.Between(1, 4);
  if (world_.Chance(options_.large_permille))
    cells = world_.Chance(80) ? kSplitCells : world_.Between(16, 80);
  const uint64_t first = NextPosition(file);
  FileHistory& history = HistoryOf(file.inode);
  FileChange& change = file.flags.append
                           ? history.Begin(file.app.process, FileChange::Kind::kAppend, std::nullopt, cells)
                           : history.Begin(file.app.process, FileChange::Kind::kWrite, first, cells);
  const Cell cell{.write = static_cast<uint32_t>(change.value),
                  .writer = static_cast<uint16_t>(file.app.process.node)};
  const Result<uint64_t> offset =
      file.app.client.Write(file.handle, first * kCellBytes, BytesOfWrite(cell, cells));
  if (offset.ok() && file.flags.append) {
    world_.Mark("a file was appended to");
    site_.Require(InodeName(file.inode), history.OnAppended(change, *offset / kCellBytes));
  }
  if (EndBuffered(file, change, offset.status())) Landed(file, change);
}

void FileUser::Landed(OpenFile& file, FileChange& change) {
  file.size = std::max(file.size, change.end());
  if (file.flags.direct || file.flags.sync) Acknowledge(file.inode, change);
  if (file.flags.sync) site_.Judge(Checked::kSyncs, HistoryOf(file.inode).OnSynced(0, {&change}));
}

void FileUser::Acknowledge(InodeId inode, FileChange& change) {
  site_.Judge(Checked::kAcknowledgements, site_.timeline.LossOf(change.began));
  site_.Require(InodeName(inode), HistoryOf(inode).Acknowledge(change));
}

bool FileUser::Copy(OpenFile& file) {
  const App& app = file.app;
  const Result<client::Entry> entry = names_.Lookup(app, kFileNames[world_.Random(options_.files)]);
  if (!entry.ok() || entry->attr.size == 0) return false;
  const InodeId inode = entry->attr.inode;
  const Result<client::Handle> handle = app.client.Open(app.caller, inode, {});
  if (!site_.Note(app, "open of " + InodeName(inode), handle.status())) return false;
  for (int64_t left = world_.Between(1, 4); left > 0; --left)
    CopyFrom({app, inode, *handle, {}, entry->attr.size / kCellBytes}, file);
  site_.Note(app, "close of " + InodeName(inode), app.client.Close(*handle));
  return true;
}

void FileUser::CopyFrom(const OpenFile& source, OpenFile& file) {
  const App& app = file.app;
  const uint64_t from = world_.Chance(300) ? 0 : world_.Random(source.size);
  const uint64_t first = NextPosition(file);
  uint64_t cells = world_.Between(1, world_.Chance(500) ? 8 : 160);
  if (source.inode == file.inode) cells = std::min(cells, std::max(from, first) - std::min(from, first));
  if (cells == 0) return;
  FileHistory& history = HistoryOf(file.inode);
  const FileCopy copy = history.BeginCopy(app.process, first, cells, HistoryOf(source.inode), from);
  replicas_.OnCopy(&copy.asked);
  world_.Trace(fmt::format("{} in {} begins, {} cells at {} from {} of {}", copy.reported.name,
                           InodeName(file.inode), cells, first, from, InodeName(source.inode)));
  const uint64_t copied_here = app.client.Stats().bytes_copied_here;
  const Result<uint64_t> bytes = app.client.CopyRange(source.handle, from * kCellBytes, file.handle,
                                                      first * kCellBytes, cells * kCellBytes);
  copy.asked.ended = site_.timeline.Now();
  if (bytes.ok() && (*bytes % kCellBytes != 0 || *bytes > cells * kCellBytes))
    world_.Fail(fmt::format("{} reports {} bytes", copy.reported.name, *bytes));
  if (bytes.ok()) history.OnCopied(copy, *bytes / kCellBytes, /*exact=*/!site_.errors_allowed);
  if (bytes.ok() && *bytes == 0) {
    copy.reported.ended = copy.asked.ended;
    return Observe(source.inode, {.first = from, .at_end = true},
                   {copy.reported.name, &app.process, copy.asked.began, copy.asked.ended, /*binds=*/false});
  }
  if (!EndBuffered(file, copy.reported, bytes.status())) return;
  world_.Mark(source.inode == file.inode ? "a range was copied within a file"
                                         : "a range was copied between files");
  Landed(file, copy.reported);
  if (app.client.Stats().bytes_copied_here != copied_here) world_.Mark("a copy went through its client");
}

void FileUser::Punch(OpenFile& file) {
  const uint64_t first = world_.Random(file.size + 1);
  FileChange& change =
      HistoryOf(file.inode).Begin(file.app.process, FileChange::Kind::kPunch, first, world_.Between(1, 40));
  EndBuffered(
      file, change,
      file.app.client.Zero(file.handle, first * kCellBytes, change.cells * kCellBytes, /*keep_size=*/true));
}

bool FileUser::EndBuffered(OpenFile& file, FileChange& change, const Status& status) {
  change.ended = site_.timeline.Now();
  const std::string call = fmt::format("{} in {}, {} cells at {}", change.name, InodeName(file.inode),
                                       change.cells, change.first.value_or(0));
  if (!site_.Note(file.app, call, status)) {
    file.buffered.clear();  // the error may be theirs
    return false;
  }
  change.succeeded = change.ended;
  file.buffered.push_back(&change);
  return true;
}

void FileUser::Truncate(OpenFile& file) {
  file.size = !options_.holes || world_.Chance(150)
                  ? 0
                  : world_.Random(world_.Chance(200) ? options_.span_cells : file.size + 1);
  FileChange& change =
      HistoryOf(file.inode).Begin(file.app.process, FileChange::Kind::kTruncate, file.size, 0);
  const std::string call = fmt::format("{} of {} to {} cells", change.name, InodeName(file.inode), file.size);
  world_.Trace(call + " begins");
  const auto result = file.app.client.SetAttr(file.app.caller, file.inode,
                                              {.size = file.size * kCellBytes, .by_handle = file.handle});
  if (!site_.Note(file.app, call, result.status())) return file.buffered.clear();
  world_.Mark("a file was truncated");
  change.ended = change.succeeded = change.acknowledged = site_.timeline.Now();
}

std::vector<FileChange*> FileUser::Flushed(OpenFile& file, const std::string& call, const Status& status) {
  std::vector<FileChange*> changes = std::exchange(file.buffered, {});
  const std::string subject = InodeName(file.inode);
  if (!site_.Note(file.app, call + " of " + subject, status)) {
    if (!changes.empty()) world_.Mark("a writer was told that its writes may be lost");
    return {};
  }
  FileHistory& history = HistoryOf(file.inode);
  for (FileChange* change : changes) {
    world_.Mark("a write was acknowledged");
    Acknowledge(file.inode, *change);
    if (change->value != 0 &&
        site_.Judge(Checked::kWriteQuorums, ExcuseIf(!history.IsLast(*change), Excuse::kReplacedInBuffer)) &&
        !replicas_.HasQuorum(change->value))
      site_.Require(subject, change->name + " is acknowledged before a quorum has it");
  }
  return changes;
}

void FileUser::Sync(OpenFile& file) {
  const Tick began = site_.timeline.Now();
  const Status status = file.app.client.Fsync(file.handle, /*data_only=*/world_.Chance(500));
  const std::vector<FileChange*> own = Flushed(file, "fsync", status);
  if (!status.ok()) return;
  world_.Mark("an fsync returned");
  site_.Judge(Checked::kSyncs, HistoryOf(file.inode).OnSynced(began, own));
}

Result<FileView> FileUser::ReadCells(const App& app, client::Handle handle, uint64_t first, uint64_t cells) {
  std::vector<std::byte> buffer(cells * kCellBytes);
  CAIRN_ASSIGN_OR_RETURN(const size_t bytes, app.client.Read(handle, first * kCellBytes, buffer));
  const auto found = CellsOf(std::span(buffer).first(bytes));
  if (!found) world_.Fail(app.name() + " reads bytes that nobody wrote");
  return FileView{first, found.value_or(std::vector<Cell>()), bytes < buffer.size()};
}

void FileUser::Read(OpenFile& file) {
  const uint64_t cells = world_.Between(1, world_.Chance(500) ? 32 : 160);
  const uint64_t last_start = file.size - std::min(file.size, cells * 3 / 4);
  const uint64_t first = world_.Chance(500) ? last_start : world_.Random(last_start + 1);
  const Tick began = site_.timeline.Now();
  const Result<FileView> view = ReadCells(file.app, file.handle, first, cells);
  const std::string call = fmt::format("read {} of {}, {} of {} cells at {}", began, InodeName(file.inode),
                                       view.ok() ? view->cells.size() : 0, cells, first);
  if (site_.Note(file.app, call, view.status()))
    Observe(file.inode, *view, {file.app.name(), &file.app.process, began, site_.timeline.Now()});
}

void FileUser::Observe(InodeId inode, const FileView& view, const Observation& read) {
  FileHistory& history = HistoryOf(inode);
  site_.Require(InodeName(inode), history.Observe(view, read));
  const Excuse excuse = history.ExcuseOf(view, read);
  site_.Judge(Checked::kFileReads, excuse);
  if (history.ShowsCopy(view, read)) site_.Judge(Checked::kCopies, excuse);
  site_.Judge(Checked::kReadOrder, site_.timeline.AnyLoss());
  if (view.at_end && !view.cells.empty())
    site_.Judge(Checked::kSizes, history.ExcuseOfSize(view.first + view.cells.size(), read));
}

void FileUser::CheckLossIsListed(const App& app, InodeId inode, const FileView& whole) {
  const FileChange* last = HistoryOf(inode).LastWrite();
  if (last == nullptr) return;
  const bool unknown = site_.timeline.MasterForgotOrRecoveredSince(last->began);
  if (!site_.Judge(Checked::kRollbackList, ExcuseIf(unknown, Excuse::kMasterForgot))) return;
  if (last->end() <= whole.cells.size() && whole.cells[last->end() - 1].write == last->value) return;
  if (reported_.insert(inode).second && app.client.ReportRollbacks(app.caller, inode).ok())
    site_.Require(InodeName(inode), "it lost an acknowledged write, and is not listed");
}

Result<FileView> FileUser::ReadWhole(const App& app, const client::Attributes& file) {
  CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, file.inode, {}));
  Result<FileView> view = ReadCells(app, handle, 0, file.size / kCellBytes + 1);
  CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
  if (file.size > 16 * file.chunk_bytes) world_.Mark("a file of over 16 chunks was read");
  return view;
}

Status FileUser::Verify(const App& app) {
  for (const char* name : kFileNames) {
    const Tick began = site_.timeline.Now();
    const Result<client::Entry> entry = names_.Lookup(app, name);
    if (entry.code() == StatusCode::kNotFound) continue;
    CAIRN_RETURN_IF_ERROR(entry.status());
    CAIRN_ASSIGN_OR_RETURN(const FileView view, ReadWhole(app, entry->attr));
    Observe(entry->attr.inode, view, {"the last read", &app.process, began, site_.timeline.Now()});
    const InodeId inode = entry->attr.inode;
    site_.Require(InodeName(inode), HistoryOf(inode).CheckEnd(view));
    CheckLossIsListed(app, inode, view);
  }
  return Status::Ok();
}

}  // namespace cairn::sim::service
