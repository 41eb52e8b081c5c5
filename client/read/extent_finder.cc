#include "client/read/extent_finder.h"

#include <algorithm>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "client/read/read_deadline.h"

namespace cairn::client {
namespace {

// After this much silence, ask the next replica if there is one.
constexpr int64_t kPatienceMs = 1000;

struct Answer {
  bool done = false;
  Result<wire::ExtentsReply> reply = Status(StatusCode::kUnavailable, "no answer yet");
};

}  // namespace

ExtentFinder::ExtentFinder(const FileDataOptions& options, FileMonitor& monitor, const FileShape& shape,
                           const ServerCaller& caller, const LeaseState& lease, LayoutCache& layout,
                           Flusher& flusher, WriteView& view, ReplicaRanker& ranker, const FileReader& reader)
    : options_(options),
      monitor_(monitor),
      shape_(shape),
      caller_(caller),
      lease_(lease),
      layout_(layout),
      flusher_(flusher),
      view_(view),
      ranker_(ranker),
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
  Status failure(StatusCode::kUnavailable, "no replica");
  const std::vector<ServerId> order = ranker_.Rank(source.servers, request.chunk);
  for (const ServerId server : order) {
    const auto answer = std::make_shared<Answer>();
    caller_.Call(
        server, wire::MessageType::kExtents, net::SharedBytes::Own(wire::Encode(request)), {}, kAskTimeoutMs,
        [self = monitor_.Pin(this), answer](const Status& transport, std::span<const std::byte> meta,
                                            const net::SharedBytes&) {
          Result<wire::ExtentsReply> reply = transport.ok() ? wire::DecodeExtentsReply(meta) : transport;
          const FileLock lock(self->monitor_);
          answer->reply = std::move(reply);
          answer->done = true;
          self->monitor_.NotifyAll();
        });
    const int64_t asked_ns = monitor_.Now();
    const int64_t patience_ms =
        std::min(options_.read_timeout_ms, server == order.back() ? kAskTimeoutMs : kPatienceMs);
    while (!answer->done) {
      const int64_t deadline =
          std::max(asked_ns, caller_.ProgressNanos(server, asked_ns)) + patience_ms * kNanosPerMilli;
      if (monitor_.Now() >= deadline) break;
      if (monitor_.shut_down()) return ShuttingDown();
      if (monitor_.Wait(deadline))
        return Status(StatusCode::kInterrupted, "interrupted while seeking data or a hole");
    }
    const Status status = answer->reply.ok() ? answer->reply->status : answer->reply.status();
    if (!status.ok()) {
      // A replica that is away is worth waiting for, whatever the others say.
      if (server == order.front() || ReadDeadline::IsRefusal(failure.code())) failure = status;
      ranker_.Suspect(server);
      continue;
    }
    wire::ExtentsReply reply = *std::move(answer->reply);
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
  return failure;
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
