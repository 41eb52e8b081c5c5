#include "client/read/extent_finder.h"

#include <algorithm>
#include <vector>

#include "client/read/read_deadline.h"

namespace cairn::client {

ExtentFinder::ExtentFinder(const FileDataOptions& options, FileMonitor& monitor, const FileShape& shape,
                           const LeaseState& lease, LayoutCache& layout, Flusher& flusher, WriteView& view,
                           ReplicaAsker& asker, const FileReader& reader)
    : options_(options),
      monitor_(monitor),
      shape_(shape),
      lease_(lease),
      layout_(layout),
      flusher_(flusher),
      view_(view),
      asker_(asker),
      reader_(reader) {}

Result<std::optional<uint64_t>> ExtentFinder::Seek(uint64_t offset, bool data) {
  const int64_t began_ns = monitor_.Now();
  ReadDeadline deadline(options_.read_timeout_ms, began_ns);
  for (;;) {
    CAIRN_RETURN_IF_ERROR(lease_.CheckReadable());
    // The replicas are asked: what is buffered has to be there first.
    CAIRN_RETURN_IF_ERROR(flusher_.Flush());
    Result<std::optional<uint64_t>> found = SeekOnce(offset, data);
    if (found.ok() || found.code() == StatusCode::kLeaseLost || found.code() == StatusCode::kInterrupted)
      return found;
    if (!lease_.epoch() && reader_.YieldsToRecall(began_ns)) return LeaseGivenBack();
    const std::optional<int64_t> retry_ns = deadline.NextAttempt(found.code(), monitor_.Now());
    if (!retry_ns) {
      return Status(StatusCode::kNoQuorum, "seeking data or a hole: " + found.status().message());
    }
    if (shape_.size() != 0)
      layout_.Forget(offset / shape_.chunk_bytes(), (shape_.size() - 1) / shape_.chunk_bytes());
    if (lease_.PauseUntil(*retry_ns)) {
      return Status(StatusCode::kInterrupted, "interrupted while seeking data or a hole");
    }
  }
}

Result<wire::ExtentsReply> ExtentFinder::Query(const ReadSource& source, uint64_t offset) {
  if (source.kind == ReadSource::kWait)
    return Status(StatusCode::kUnavailable, "the first change of a chunk is on its way");
  if (source.kind == ReadSource::kZeros) return wire::ExtentsReply{};
  const wire::ExtentsRequest request{
      .chunk = source.chunk, .want = source.want, .exact = source.exact, .offset = offset};
  CAIRN_ASSIGN_OR_RETURN(
      wire::ExtentsReply reply,
      asker_.Ask(source, wire::MessageType::kExtents, wire::Encode(request), wire::DecodeExtentsReply));
  reply.chunk_length = std::min(reply.chunk_length, source.length);
  reply.complete_to = std::min(reply.complete_to, source.length);
  for (wire::DataRange& range : reply.ranges)
    range.length = range.offset < source.length ? std::min(range.length, source.length - range.offset) : 0;
  // Ranges are whole blocks: one that reached past `offset` may end before it now.
  std::erase_if(reply.ranges, [&](const wire::DataRange& range) {
    return range.length == 0 || range.offset + range.length <= offset;
  });
  return reply;
}

Result<std::optional<uint64_t>> ExtentFinder::SeekOnce(uint64_t offset, bool data) {
  const uint64_t attachment = lease_.attachment();
  uint64_t at = offset;
  uint64_t known_to = 0;  // chunks below it, from `at` on, are all loaded or holes
  while (at < shape_.size()) {
    const uint64_t index = at / shape_.chunk_bytes();
    const uint64_t last = (shape_.size() - 1) / shape_.chunk_bytes();
    if (index >= known_to) {
      CAIRN_ASSIGN_OR_RETURN(known_to, layout_.LoadPageOnce(index, last));
      continue;
    }
    const uint64_t present = view_.NextChunk(index, known_to);
    if (present > index) {
      if (!data) return std::optional(at);
      at = present > last ? shape_.size() : present * shape_.chunk_bytes();
      continue;
    }
    const uint64_t begin = index * shape_.chunk_bytes();
    const uint64_t in_chunk = at - begin;
    CAIRN_ASSIGN_OR_RETURN(const ReadSource source, view_.SourceAt(index));
    CAIRN_ASSIGN_OR_RETURN(const wire::ExtentsReply extents, Query(source, in_chunk));
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    const wire::DataRange* range = extents.ranges.empty() ? nullptr : &extents.ranges.front();
    if (data) {
      if (range != nullptr) {
        at = begin + std::max(in_chunk, range->offset);
        return at < shape_.size() ? std::optional(at) : std::nullopt;
      }
      const uint64_t none_below =
          extents.complete_to < extents.chunk_length ? extents.complete_to : shape_.chunk_bytes();
      if (none_below <= in_chunk)
        return Status(StatusCode::kUnavailable,
                      "a replica of chunk " + ToString(source.chunk) + " answered with no range at all");
      at = begin + none_below;
    } else {
      if (range == nullptr || range->offset > in_chunk) return std::optional(at);
      at = begin + range->offset + range->length;
    }
  }
  if (data || offset >= shape_.size()) return std::optional<uint64_t>();
  return std::optional(shape_.size());
}

}  // namespace cairn::client
