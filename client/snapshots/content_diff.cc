#include "client/snapshots/content_diff.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "client/interrupt.h"
#include "common/checksum.h"
#include "common/escape.h"

namespace cairn::client {
namespace {

constexpr uint64_t kDiffWindowBytes = 1 << 20;
constexpr uint64_t kLargestChunkBytes = 1 << 30;  // a multiple of every chunk size

bool IsZeroBlock(std::string_view block) {
  static constexpr std::array<char, kBlockBytes> kZeros{};
  return block == std::string_view(kZeros.data(), block.size());
}

// A file as one snapshot has it. Zeros follow its end, and it is empty until opened.
class FileVersion {
 public:
  explicit FileVersion(const VolumeSession& source) : source_(source) {}
  ~FileVersion() {
    if (handle_ == Handle::kNone) return;
    (void)source_.client->Close(handle_);  // nothing was written
    source_.client->Forget(inode_);
  }
  FileVersion(const FileVersion&) = delete;
  FileVersion& operator=(const FileVersion&) = delete;

  Status Open(InodeId inode) {
    inode_ = inode;
    CAIRN_ASSIGN_OR_RETURN(handle_, source_.client->Open(kContentCaller, inode, {.no_atime = true}));
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, source_.client->GetAttr(kContentCaller, inode));
    size_ = entry.attr.size;
    return Status::Ok();
  }

  // The first offset from `offset` on that may hold data, or `limit`.
  Result<uint64_t> NextData(uint64_t offset, uint64_t limit) const {
    if (offset >= std::min(size_, limit)) return limit;
    CAIRN_ASSIGN_OR_RETURN(const auto found, source_.client->Seek(handle_, offset, /*data=*/true));
    return std::min(found.value_or(limit), limit);
  }

  // Valid until the next call.
  Result<std::string_view> Read(uint64_t offset, uint64_t length) {
    window_.assign(length, '\0');
    if (offset >= size_) return std::string_view(window_);
    const auto wanted = std::as_writable_bytes(std::span(window_)).first(std::min(length, size_ - offset));
    CAIRN_ASSIGN_OR_RETURN(const size_t got, source_.client->Read(handle_, offset, wanted));
    if (got != wanted.size())
      return Status(StatusCode::kIoError,
                    "it ends at byte " + std::to_string(offset + got) + ", before its size");
    return std::string_view(window_);
  }

  // The old version only saves traffic. Once it cannot be read, all that may differ is sent.
  std::string_view ReadIfIntact(uint64_t offset, uint64_t length) {
    if (lost_) return {};
    const auto bytes = Read(offset, length);
    lost_ = !bytes.ok();
    return lost_ ? std::string_view() : *bytes;
  }
  uint64_t NextDataIfIntact(uint64_t offset, uint64_t limit) {
    if (lost_) return offset;
    const auto next = NextData(offset, limit);
    lost_ = !next.ok();
    return lost_ ? offset : *next;
  }

  void Distrust() { lost_ = true; }

  uint64_t size() const { return size_; }

 private:
  const VolumeSession& source_;
  InodeId inode_;
  Handle handle_ = Handle::kNone;
  uint64_t size_ = 0;
  bool lost_ = false;
  std::string window_;
};

// An empty `before` differs everywhere.
std::vector<ContentRange> CompareWindows(uint64_t offset, std::string_view before, std::string_view after) {
  std::vector<ContentRange> ranges;
  for (size_t at = 0; at < after.size();) {
    const std::string_view block = after.substr(at, kBlockBytes - (offset + at) % kBlockBytes);
    if (before.empty() || block != before.substr(at, block.size())) {
      const bool hole = IsZeroBlock(block);
      if (ranges.empty() || ranges.back().offset + ranges.back().length != offset + at ||
          ranges.back().bytes.empty() != hole)
        ranges.push_back({.offset = offset + at});
      ranges.back().length += block.size();
      if (!hole) ranges.back().bytes.append(block);
    }
    at += block.size();
  }
  return ranges;
}

Status DiffRange(FileVersion& before, FileVersion& after, uint64_t at, uint64_t end,
                 const DifferenceVisitor& visit) {
  while (at < end) {
    if (ThreadInterrupted()) return {StatusCode::kInterrupted, "interrupted"};
    const uint64_t length = std::min(end - at, kDiffWindowBytes - at % kDiffWindowBytes);
    CAIRN_ASSIGN_OR_RETURN(const std::string_view new_bytes, after.Read(at, length));
    std::vector<ContentRange> ranges = CompareWindows(at, before.ReadIfIntact(at, length), new_bytes);
    at += length;
    // Seeking costs a round trip, so it waits for a sign of a hole.
    if (IsZeroBlock(new_bytes.substr(length - std::min<uint64_t>(length, kBlockBytes)))) {
      CAIRN_ASSIGN_OR_RETURN(const uint64_t hole_end, after.NextData(at, end));
      const uint64_t old_data = before.NextDataIfIntact(at, hole_end);
      if (old_data < hole_end) ranges.push_back({.offset = old_data, .length = hole_end - old_data});
      at = hole_end;
    }
    CAIRN_RETURN_IF_ERROR(visit(std::move(ranges), at));
  }
  return Status::Ok();
}

// The parts of the chunk at `offset` that the two versions do not share. If the master cannot tell: all up to
// `end`.
proto::DifferencesResult UnsharedRanges(const VolumeSession& source, const proto::InodeChange& change,
                                        uint64_t offset, uint64_t end) {
  if (end - offset >= kDiffWindowBytes && !change.base_altered()) {
    proto::SnapshotRequest request;
    request.mutable_differences()->set_old_inode(change.old_inode());
    request.mutable_differences()->set_new_inode(change.new_inode());
    request.mutable_differences()->set_offset(offset);
    if (const auto reply = source.Complete(request); reply.ok() && reply->differences().end() > offset)
      return reply->differences();
  }
  proto::DifferencesResult all;
  all.add_ranges()->set_begin(offset);
  all.mutable_ranges(0)->set_end(end);
  all.set_end(end);
  return all;
}

}  // namespace

Status DiffContent(const VolumeSession& source, const proto::InodeChange& change, uint64_t from_offset,
                   const DifferenceVisitor& visit) {
  const uint64_t size = change.image().size();
  if (from_offset >= size) return Status::Ok();
  FileVersion before(source);
  FileVersion after(source);
  CAIRN_RETURN_IF_ERROR(after.Open(InodeId(change.new_inode())));
  if (change.old_inode() != 0) CAIRN_RETURN_IF_ERROR(before.Open(InodeId(change.old_inode())));
  if (change.base_altered()) before.Distrust();
  // The master's ranges narrow the search only where both versions have bytes.
  const uint64_t common = change.ranges().empty() ? 0 : std::min(size, before.size());
  for (const auto& range : change.ranges()) {
    const uint64_t end = std::min(common, range.end());
    for (uint64_t at = range.begin(); at < end && from_offset < end;) {
      const proto::DifferencesResult unshared = UnsharedRanges(source, change, at, end);
      for (const auto& part : unshared.ranges())
        CAIRN_RETURN_IF_ERROR(
            DiffRange(before, after, std::max(from_offset, part.begin()), std::min(end, part.end()), visit));
      at = unshared.end();
      if (!unshared.ranges().empty()) continue;
      // The last range may span a huge hole.
      CAIRN_ASSIGN_OR_RETURN(const uint64_t data, after.NextData(at, end));
      const uint64_t next = before.NextDataIfIntact(at, data);
      if (next > at) at += (next - at) / kLargestChunkBytes * kLargestChunkBytes;
    }
  }
  return DiffRange(before, after, std::max(from_offset, common), size, visit);
}

Status AboutFile(const Status& status, const proto::InodeImage& image) {
  if (status.ok() || status.code() == StatusCode::kInterrupted || image.names().empty()) return status;
  return status.WithContext("file '" + EscapeLine(image.names(0).name()) + "'");
}

}  // namespace cairn::client
