#include "chunkserver/store/segment_log.h"

#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "chunkserver/store/write_lock.h"
#include "common/check.h"
#include "common/shortage.h"

namespace cairn::chunkserver {
namespace {

// Bounds the descriptors of one store; a 16 TB disk has 65,536 segments.
constexpr size_t kMaxOpenFiles = 128;
// Writeback begins early, so that the sync at a segment's end or an fsync finds little left to write.
constexpr uint64_t kWritebackStep = 8ull << 20;
// Beyond this appends wait for writeback, which bounds the time of a sync on a slow disk.
constexpr uint64_t kMaxDirtyBytes = 3 * kWritebackStep;
constexpr uint64_t kProgressStep = 1ull << 20;
constexpr size_t kListedAtOnce = 1024;  // writers need files_mu_ too
constexpr uint64_t kMaxSegmentBytes = 2ull << 30;  // offsets are 32 bits
constexpr uint64_t kPunchAlignment = 4096;
// Whoever has synced so often, with so little in between, will again.
constexpr int kManySyncs = 4;
constexpr uint32_t kOftenSyncedBytes = 64 << 10;
// Zeros ahead of the end of such a log: as many bytes as come between two syncs, and more.
constexpr uint64_t kZerosWanted = 128 << 10;

bool Close(LogPosition synced, LogPosition end) {
  return synced.segment == end.segment && end.offset - synced.offset <= kOftenSyncedBytes;
}

}  // namespace

Result<std::unique_ptr<SegmentLog>> SegmentLog::Open(const SegmentLogOptions& options) {
  SegmentLogOptions bounded = options;
  bounded.segment_bytes = std::clamp<uint64_t>(options.segment_bytes, 64 * 1024, kMaxSegmentBytes);
  std::unique_ptr<SegmentLog> log(new SegmentLog(bounded));
  DIR* dir = opendir(options.directory.c_str());
  if (dir == nullptr) return ErrnoStatus(errno, "open directory " + options.directory);
  for (errno = 0; const dirent* entry = readdir(dir); errno = 0) {
    if (const auto number = ParseSegmentFileName(entry->d_name)) log->numbers_[*number] = true;
  }
  const int error = errno;
  closedir(dir);
  if (error != 0) return ErrnoStatus(error, "list directory " + options.directory);  // the rest would pass for lost
  return log;
}

std::vector<uint32_t> SegmentLog::Segments() const {
  CAIRN_CHECK(!WriteLock::HeldByThisThread());
  std::vector<uint32_t> numbers;
  for (;;) {
    std::lock_guard lock(files_mu_);
    auto next = numbers_.upper_bound(numbers.empty() ? 0 : numbers.back());
    for (size_t i = 0; i < kListedAtOnce && next != numbers_.end(); ++i, ++next) numbers.push_back(next->first);
    if (next == numbers_.end()) return numbers;
  }
}

bool SegmentLog::Exists(uint32_t number) const {
  std::lock_guard lock(files_mu_);
  return numbers_.contains(number);
}

bool SegmentLog::AnyIn(uint32_t first, uint32_t last) const {
  std::lock_guard lock(files_mu_);
  const auto found = numbers_.lower_bound(first);
  return found != numbers_.end() && found->first <= last;
}

std::shared_ptr<SegmentFile> SegmentLog::FileIfOpen(uint32_t number) const {
  std::lock_guard lock(files_mu_);
  const auto* file = open_files_.Touch(number);
  return file == nullptr ? nullptr : *file;
}

// Event loops take files_mu_, so files are opened and closed without it.
Result<std::shared_ptr<SegmentFile>> SegmentLog::File(uint32_t number) const {
  if (auto open = FileIfOpen(number)) return open;
  CAIRN_ASSIGN_OR_RETURN(auto file, SegmentFile::Open(options_.directory, number, false, options_.env));
  KeepOpen(file);
  return file;
}

void SegmentLog::KeepOpen(const std::shared_ptr<SegmentFile>& file) const {
  std::shared_ptr<SegmentFile> closing;
  std::lock_guard lock(files_mu_);
  if (!numbers_.contains(file->number()) || open_files_.contains(file->number())) return;
  open_files_.Put(file->number(), file);
  if (open_files_.size() > kMaxOpenFiles) closing = open_files_.PopOldest().second;
}

void SegmentLog::AwaitWriteback(const SegmentFile& file, uint64_t begin, uint64_t end) {
  // Waiting consumes a descriptor's writeback error, so this must not be the one that fdatasync uses.
  const int fd = file.direct_fd();
  for (uint64_t at = begin; fd >= 0 && at < end; at += kProgressStep) {
    if (sync_file_range(fd, static_cast<off_t>(at), static_cast<off_t>(std::min(kProgressStep, end - at)), SYNC_FILE_RANGE_WAIT_BEFORE) != 0) {
      if (errno == EIO || errno == ENOSPC) (void)options_.health->Fail(ErrnoStatus(errno, "writeback of " + file.path()));
      return;
    }
    ++device_writes_;
  }
}

Status SegmentLog::SyncDirectory(SyncPoint point) {
  const auto sync = [&] { return options_.env->SyncDirectory(options_.directory, point); };
  // A new segment is taken back, which frees its descriptors too. A removal cannot be.
  const bool reversible = point == SyncPoint::kSegmentName;
  if ((reversible ? sync() : OutlastShortage(sync)) == 0) return Status::Ok();
  const int error = errno;
  const Status failure = ErrnoStatus(error, "fsync of directory " + options_.directory);
  return reversible && IsShortage(error) ? failure : options_.health->Fail(failure);
}

Status SegmentLog::StartAppending(LogPosition end, uint32_t after) {
  if (options_.health->read_only()) {
    end_ = synced_ = end.Pack();
    return Status::Ok();
  }
  if (end.segment != 0 && end.offset > 0) {
    CAIRN_ASSIGN_OR_RETURN(auto file, File(end.segment));
    CAIRN_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
    // A page that the drive cannot read any more takes no further records, and what stands in it behind the last one cannot be zeroed.
    std::vector<std::byte> tail(end.offset % kBlockBytes);
    const bool readable = file->Read(static_cast<uint32_t>(end.offset - tail.size()), tail).ok();
    const uint64_t keep = readable ? end.offset : RoundUp(end.offset, kBlockBytes);
    if (size > keep && ftruncate(file->fd(), static_cast<off_t>(keep)) != 0) {
      return ErrnoStatus(errno, "truncate the torn end of " + file->path());
    }
    // Records read back after a crash of the process may still be only in memory.
    if (options_.env->SyncFile(file->fd(), SyncPoint::kRecordsReadBack) != 0) {
      return options_.health->Fail(ErrnoStatus(errno, "fdatasync of " + file->path()));
    }
    if (readable) CAIRN_RETURN_IF_ERROR(writer_.Start(file, end.offset));
    std::lock_guard lock(sync_mu_);
    active_ = file;
    written_back_ = end.offset;
    end_ = synced_ = end.Pack();
    sync_target_ = {};
    if (readable && end.segment >= after && end.offset < options_.segment_bytes) return Status::Ok();
  }
  const std::vector<uint32_t> present = Segments();
  return StartSegment(std::max(after, present.empty() ? 0 : present.back()) + 1);
}

Status SegmentLog::StartSegment(uint32_t number) {
  CAIRN_ASSIGN_OR_RETURN(auto file, SegmentFile::Open(options_.directory, number, true, options_.env));
  Record record;
  record.type = RecordType::kSegmentHeader;
  record.disk = options_.disk;
  record.synced = synced();
  const RecordSize size = SizeOf(record);
  Status written = writer_.Start(file, 0);
  if (written.ok()) written = writer_.Append(0, size, EncodeHead(record, {number, 0}), {});
  if (written.ok()) written = SyncDirectory(SyncPoint::kSegmentName);
  if (!written.ok()) {
    OutlastShortage([&] { return unlink(file->path().c_str()); });
    // What was written before stays the end of the log.
    if (active_) CAIRN_RETURN_IF_ERROR(writer_.Start(active_, end().offset));
    return Failed(written);
  }
  {
    std::lock_guard lock(files_mu_);
    numbers_[number] = true;
  }
  KeepOpen(file);
  std::lock_guard lock(sync_mu_);
  active_ = std::move(file);
  written_back_ = 0;
  end_ = LogPosition{number, static_cast<uint32_t>(size.total_bytes())}.Pack();
  return Status::Ok();
}

Status SegmentLog::Failed(const Status& error) {
  if (NamesShortage(error.message())) return UnavailableIfShortage(error);
  return error.code() == StatusCode::kNoSpace ? error : options_.health->Fail(error);
}

Status SegmentLog::Append(Record* record, std::span<const std::span<const std::byte>> payload, Place* place, Layout layout) {
  if (options_.health->failed()) return options_.health->failure();
  uint64_t payload_bytes = 0;
  for (const auto& part : payload) payload_bytes += part.size();
  record->aligned = layout == Layout::kFastest && options_.direct_bytes > 0 && payload_bytes >= options_.direct_bytes && writer_.direct();
  const RecordSize size = SizeOf(*record);
  LogPosition before = end();
  if (RoundUp(before.offset, size.alignment()) + size.total_bytes() > options_.segment_bytes &&
      before.offset > kBlockBytes) {
    CAIRN_RETURN_IF_ERROR(Roll());
    before = end();
  }
  const LogPosition at{before.segment, static_cast<uint32_t>(RoundUp(before.offset, size.alignment()))};
  record->synced = synced();
  record->previous_end = before.offset;
  record->payload_bytes = size.payload_bytes;
  if (record->type != RecordType::kMap) PlaceExtents(record, at);
  const LogPosition behind{at.segment, static_cast<uint32_t>(at.offset + size.total_bytes())};
  if (behind.offset > writer_.file_bytes() && SyncedOften(before)) {
    writer_.ZeroAhead(options_.segment_bytes);
  }
  *place = {at, behind, {}, {}};
  return Write(size, EncodeHead(*record, at), payload, std::span(place, 1));
}

Status SegmentLog::Write(const RecordSize& size, std::span<const std::byte> head, std::span<const std::span<const std::byte>> payload,
                         std::span<Place> places) {
  const LogPosition behind = places.back().end;
  if (Status written = writer_.Append(places.front().begin.offset, size, head, payload); !written.ok()) {
    // Half a record must not stand where the next one will be looked for.
    Status cut = writer_.Cut();
    // On a copy-on-write file system cutting takes space itself.
    if (cut.code() == StatusCode::kNoSpace && !writer_.wrote_part()) return Failed(written);
    if (cut.code() == StatusCode::kNoSpace && options_.make_room && options_.make_room()) cut = writer_.Cut();
    if (!cut.ok()) return options_.health->Fail(cut);
    return Failed(written);
  }
  {
    // A sync takes its target under the same lock: it either covers this record or is seen here as not
    // covering it.
    std::lock_guard lock(sync_mu_);
    end_.store(behind.Pack(), std::memory_order_release);
    for (Place& place : places) {
      place.synced = synced();
      place.target = sync_target_;
    }
  }
  if (behind.offset - written_back_ >= kWritebackStep) {
    // Only a hint: errors of writeback surface at fdatasync.
    sync_file_range(active_->fd(), static_cast<off_t>(written_back_),
                    static_cast<off_t>(behind.offset - written_back_), SYNC_FILE_RANGE_WRITE);
    written_back_ = behind.offset;
  }
  if (size.aligned && writer_.direct()) ++device_writes_;
  awaited_ = std::max({awaited_, synced(), LogPosition{behind.segment, 0}});
  if (behind.offset - awaited_.offset >= kMaxDirtyBytes + kProgressStep) {
    AwaitWriteback(*active_, awaited_.offset, behind.offset - kMaxDirtyBytes);
    awaited_.offset = static_cast<uint32_t>(behind.offset - kMaxDirtyBytes);
  }
  return Status::Ok();
}

Status SegmentLog::AppendStates(std::span<Record> records, std::vector<Place>* places) {
  while (!records.empty()) {
    if (options_.health->failed()) return options_.health->failure();
    const LogPosition before = end();
    std::vector<std::byte> heads;
    std::vector<Place> here;
    LogPosition at = before;
    for (Record& record : records) {
      const RecordSize size = SizeOf(record);
      if (at.offset + size.total_bytes() > options_.segment_bytes && at.offset > kBlockBytes) break;
      CAIRN_CHECK(!record.aligned && size.payload_bytes == 0 && at.offset % size.alignment() == 0);
      record.synced = synced();
      record.previous_end = at.offset;
      const std::vector<std::byte> head = EncodeHead(record, at);
      heads.insert(heads.end(), head.begin(), head.end());
      const LogPosition behind{at.segment, static_cast<uint32_t>(at.offset + size.total_bytes())};
      heads.resize(behind.offset - before.offset);
      here.push_back({at, behind, {}, {}});
      at = behind;
    }
    if (here.empty()) {
      CAIRN_RETURN_IF_ERROR(Roll());
      continue;
    }
    // To the writer they are one record.
    const RecordSize all{.table_bytes = static_cast<uint32_t>(heads.size() - kRecordHeaderBytes)};
    CAIRN_RETURN_IF_ERROR(Write(all, heads, {}, here));
    places->insert(places->end(), here.begin(), here.end());
    records = records.subspan(here.size());
  }
  return Status::Ok();
}

bool SegmentLog::SyncedOften(LogPosition end) {
  std::lock_guard lock(sync_mu_);
  return close_syncs_ >= kManySyncs && Close(sync_target_, end);
}

void SegmentLog::ZeroAhead() {
  const LogPosition at = end();
  if (!options_.health->failed() && writer_.file_bytes() < at.offset + kZerosWanted && SyncedOften(at)) {
    writer_.ZeroAhead(options_.segment_bytes);
  }
}

Status SegmentLog::Roll() {
  writer_.Trim();
  CAIRN_RETURN_IF_ERROR(Sync(SyncPoint::kSegmentEnd));
  return StartSegment(end().segment + 1);
}

Status SegmentLog::Sync(SyncPoint point) {
  const LogPosition want = end();
  std::unique_lock lock(sync_mu_);
  while (synced() < want) {
    if (options_.health->failed()) return options_.health->failure();
    // One at a time: of two concurrent fdatasyncs of one descriptor only the first would be told of an error.
    if (syncing_) {
      sync_done_.wait(lock);
      continue;
    }
    syncing_ = true;
    const LogPosition target = end();
    const std::shared_ptr<SegmentFile> file = active_;
    close_syncs_ = Close(sync_target_, target) ? close_syncs_ + 1 : 0;
    sync_target_ = target;
    lock.unlock();
    CAIRN_CHECK(file->number() == target.segment);
    // A long sync shows its progress.
    if (const uint32_t from = synced().segment == target.segment ? synced().offset : 0; target.offset - from > 2 * kProgressStep) {
      sync_file_range(file->fd(), from, target.offset - from, SYNC_FILE_RANGE_WRITE);
      AwaitWriteback(*file, from, target.offset);
    }
    const int failed = options_.env->SyncFile(file->fd(), point);
    const int error = errno;
    lock.lock();
    syncing_ = false;
    if (failed != 0) {
      (void)options_.health->Fail(ErrnoStatus(error, "fdatasync of " + file->path()));
    } else if (synced() < target) {
      synced_.store(target.Pack(), std::memory_order_release);
    }
    sync_done_.notify_all();
  }
  return Status::Ok();
}

Status SegmentLog::Read(LogPosition at, std::span<std::byte> out) const {
  CAIRN_ASSIGN_OR_RETURN(const auto file, File(at.segment));
  return file->Read(at.offset, out);
}

bool SegmentLog::CanPunch(uint64_t begin, uint64_t end) {
  return (begin + kPunchAlignment - 1) / kPunchAlignment < end / kPunchAlignment;
}

Result<uint64_t> SegmentLog::Punch(uint32_t number, uint64_t begin, uint64_t end) {
  if (!CanPunch(begin, end)) return uint64_t{0};
  begin = (begin + kPunchAlignment - 1) / kPunchAlignment * kPunchAlignment;
  end = end / kPunchAlignment * kPunchAlignment;
  CAIRN_ASSIGN_OR_RETURN(const auto file, File(number));
  if (fallocate(file->fd(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(begin),
                static_cast<off_t>(end - begin)) != 0) {
    if (errno == EOPNOTSUPP) return uint64_t{0};  // compaction gives the space back instead
    return ErrnoStatus(errno, "punch a hole into " + file->path());
  }
  return end - begin;
}

Status SegmentLog::Remove(uint32_t number) {
  CAIRN_CHECK(number != end().segment, "the active segment is never removed");
  const std::string path = options_.directory + "/" + SegmentFileName(number);
  if (unlink(path.c_str()) != 0 && errno != ENOENT) return ErrnoStatus(errno, "remove " + path);
  Forget(number);
  return Status::Ok();
}

void SegmentLog::Forget(uint32_t number) {
  const auto closing = FileIfOpen(number);
  std::lock_guard lock(files_mu_);
  numbers_.erase(number);
  open_files_.Erase(number);
}

}  // namespace cairn::chunkserver
