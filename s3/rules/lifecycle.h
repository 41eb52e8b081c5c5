// When the objects of a bucket expire.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "s3/wire/request.h"

namespace cairn::s3 {

inline constexpr int64_t kDaySeconds = 86'400;

struct LifecycleRule {
  std::string id;
  std::string prefix;
  Fields tags;
  std::optional<uint64_t> larger_than_bytes;
  std::optional<uint64_t> smaller_than_bytes;
  std::optional<uint64_t> days;
  std::optional<int64_t> date_unix_seconds;
  std::optional<uint64_t> upload_days;  // until an unfinished upload is aborted
};

struct Lifecycle {
  std::vector<LifecycleRule> rules;  // those that are enabled
  std::string xml;                   // with an ID for every rule
};

// Strict, since a filter that was not understood would delete too much.
Result<Lifecycle> ParseLifecycle(std::string_view xml);

// Rounded up to midnight UTC, as AWS does; to a second if the day is shortened.
int64_t DaysAfter(int64_t unix_seconds, uint64_t days, int64_t day_seconds);

struct AgingObject {
  std::string_view key;
  uint64_t size = 0;
  int64_t since_unix_seconds = 0;
  std::optional<Fields> tags;  // none: unknown, and taken to match
};

struct Expiration {
  int64_t unix_seconds = INT64_MAX;  // never
  std::string rule;
};
Expiration ExpirationOf(const Lifecycle& lifecycle, const AgingObject& object,
                        int64_t day_seconds = kDaySeconds);

}  // namespace cairn::s3
