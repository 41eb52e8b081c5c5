#include "client/read/range_digester.h"

#include <algorithm>

#include "common/wire/content_digest.h"

namespace cairn::client {

Status RangeDigester::Digests(uint64_t offset, std::span<wire::Digest> digests) {
  constexpr uint64_t kRange = wire::kDigestRangeBytes;
  constexpr uint64_t kRangesAtOnce = 128;  // a slow disk must read them within the asker's patience
  CAIRN_RETURN_IF_ERROR(lease_.CheckReadable());
  const uint64_t attachment = lease_.attachment();
  CAIRN_RETURN_IF_ERROR(flusher_.Flush());
  std::ranges::fill(digests, wire::Digest{});
  const uint64_t chunk_bytes = shape_.chunk_bytes();
  while (!digests.empty() && chunk_bytes % kRange == 0) {
    const auto part = digests.first(
        std::min({digests.size(), kRangesAtOnce, (chunk_bytes - offset % chunk_bytes) / kRange}));
    Status asked = AskChunk(offset, part);
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    if (asked.code() == StatusCode::kLeaseLost || asked.code() == StatusCode::kInterrupted) return asked;
    // The caller reads instead, which waits for servers and reports the error.
    if (!asked.ok()) break;
    digests = digests.subspan(part.size());
    offset += part.size() * kRange;
  }
  return Status::Ok();
}

Status RangeDigester::AskChunk(uint64_t offset, std::span<wire::Digest> digests) {
  constexpr uint64_t kRange = wire::kDigestRangeBytes;
  const uint64_t index = offset / shape_.chunk_bytes();
  const uint64_t in_chunk = offset % shape_.chunk_bytes();
  const uint64_t attachment = lease_.attachment();
  ReadSource source;
  if (offset < shape_.size()) {
    CAIRN_RETURN_IF_ERROR(layout_.Load(index, index));
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    CAIRN_ASSIGN_OR_RETURN(source, view_.SourceAt(index));
  }
  if (source.kind == ReadSource::kZeros) {
    std::ranges::fill(digests, wire::DigestOfHole());
    return Status::Ok();
  }
  // A request without a version would be answered by any replica, however old.
  if (source.kind == ReadSource::kWait || source.want == Stamp{}) return Status::Ok();
  const uint64_t valid = std::min(source.length, shape_.size() - std::min(shape_.size(), offset - in_chunk));
  const wire::DigestsRequest request{source.chunk,
                                     rules_.Hold(ServiceRule::kDigestsNameVersion) ? source.want : Stamp{},
                                     in_chunk, digests.size() * kRange};
  CAIRN_ASSIGN_OR_RETURN(
      const wire::DigestsReply reply,
      asker_.Ask(source, wire::MessageType::kDigests, wire::Encode(request), wire::DecodeDigestsReply));
  for (size_t i = 0; i < digests.size(); ++i) {
    const uint64_t begin = in_chunk + i * kRange;
    // A replica may still have bytes that a truncation has cut off.
    const bool all_valid = std::min(begin + kRange, reply.chunk_length) <= valid;
    if (begin >= std::min(valid, reply.chunk_length)) {
      digests[i] = wire::DigestOfHole();
    } else if (all_valid && i < reply.digests.size()) {
      digests[i] = reply.digests[i];
    }
  }
  return Status::Ok();
}

}  // namespace cairn::client
