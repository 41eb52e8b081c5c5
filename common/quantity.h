// The parsers of sizes, rates and durations, for every flag, configuration key, policy value and mount
// option.
//
//   size      4096, 64K, 1.5 GiB, 10GB    K and KiB are 1024, kB is 1000, as in coreutils; up to E
//   rate      100MB/s, 64MiB, 1Gbit/s     a size, with or without "/s"; or bits
//   duration  250ms, 2h30m, 1.5 days, 1w  also 1:02:03 and 2:03 (minutes and seconds), as Cairn prints them
//
// Case and padding do not matter, except that "1M" (minute or month) and "1Mb/s" (bits or bytes) are refused
// as ambiguous. Every error is kInvalidArgument.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/input_text.h"
#include "common/status.h"

namespace cairn {

inline constexpr uint64_t kMillisPerSecond = 1000;
inline constexpr uint64_t kMillisPerMinute = 60 * kMillisPerSecond;
inline constexpr uint64_t kMillisPerHour = 60 * kMillisPerMinute;
inline constexpr uint64_t kMillisPerDay = 24 * kMillisPerHour;

// The numbers here are bytes, bytes per second or milliseconds.
struct QuantityOptions {
  std::string_view name = {};  // of the flag or key; begins each message
  uint64_t bare_unit = 0;      // the unit of a number without one; 0: a byte, or a second
  uint64_t minimum = 0;
  uint64_t maximum = UINT64_MAX;
  // Told how a number without a unit was read, unless it is 0 or `name` states the unit ("--cache-mib").
  WarningSink warn = {};
};

// Fractions of the result's unit are rounded up, so that a small value never becomes 0, which often means
// "off".
Result<uint64_t> ParseSize(std::string_view text, const QuantityOptions& options = {});
Result<uint64_t> ParseRate(std::string_view text, const QuantityOptions& options = {});
Result<uint64_t> ParseMilliseconds(std::string_view text, const QuantityOptions& options = {});
Result<uint64_t> ParseSeconds(std::string_view text, const QuantityOptions& options = {});
// A whole number, which may have the suffix of a size: 2k is 2048.
Result<uint64_t> ParseCount(std::string_view text, const QuantityOptions& options = {});

// In the largest unit that loses nothing: "64MiB", "8MiB/s", "90s".
std::string ExactSize(uint64_t bytes);
std::string ExactRate(uint64_t bytes_per_second);
std::string ExactDuration(uint64_t milliseconds);

}  // namespace cairn
