// The extended attributes in which a record file keeps its first offset and its consumers
// (docs/reference/formats.md).
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/status.h"

namespace cairn {

inline constexpr std::string_view kQueueStartXattr = "user.cairn.queue.start";
inline constexpr std::string_view kQueueTimesXattr = "user.cairn.queue.times";
inline constexpr std::string_view kQueueConsumerPrefix = "user.cairn.queue.consumer.";
inline constexpr size_t kMaxConsumers = 100;
inline constexpr size_t kMaxConsumerNameBytes = 64;
// Before the first offset, these bytes stay: they prove that it is a record boundary.
inline constexpr uint64_t kKeptBeforeStartBytes = 8;

// What a step may expect in place of a consumer's offset. Sent between processes: do not change the values.
inline constexpr uint64_t kNewConsumer = UINT64_MAX;
inline constexpr uint64_t kAnyConsumerOffset = UINT64_MAX - 1;

inline std::string ConsumerXattr(std::string_view name) {
  return std::string(kQueueConsumerPrefix).append(name);
}

inline Status CheckConsumerName(std::string_view name) {
  constexpr std::string_view kAllowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
  if (!name.empty() && name.size() <= kMaxConsumerNameBytes && name.find_first_not_of(kAllowed) == name.npos)
    return Status::Ok();
  return {StatusCode::kInvalidArgument,
          "a consumer's name has 1 to 64 ASCII letters, digits, dots, dashes or underscores"};
}

inline std::optional<uint64_t> ParseQueueOffset(std::string_view text) {
  uint64_t offset = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), offset);
  if (error != std::errc() || end != text.data() + text.size() || offset > INT64_MAX) return std::nullopt;
  return offset;
}

// What is too short for a record, such as the seal, is no lag.
inline uint64_t QueueLagBytes(uint64_t offset, uint64_t end) {
  constexpr uint64_t kShortestRecordBytes = 40;
  return end >= offset + kShortestRecordBytes ? end - offset : 0;
}

inline Status OffsetIsTrimmed(uint64_t offset, uint64_t start) {
  return {StatusCode::kTrimmed, "offset " + std::to_string(offset) +
                                    " was trimmed; the records now begin at " + std::to_string(start)};
}

}  // namespace cairn
