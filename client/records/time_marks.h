// When a record file reached which size, for trimming by age. Records carry no time, so producers and
// trimmers keep a bounded list of marks in an extended attribute (docs/reference/formats.md). A missing mark
// only delays trimming.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::client {

inline constexpr int64_t kTimeMarkSeconds = 10;
inline constexpr size_t kMaxTimeMarks = 96;

// No record before `offset` was appended after the second `unix_seconds`.
struct TimeMark {
  uint64_t offset = 0;
  int64_t unix_seconds = 0;
  uint32_t check = 0;  // of the end mark before `offset`, which differs in a file that was written anew

  bool operator==(const TimeMark&) const = default;
};

uint32_t TimeMarkCheck(std::string_view end_mark);
// Stops at the first line that is not a mark.
std::vector<TimeMark> ParseTimeMarks(std::string_view text);
// The list with `mark` as its last. Older marks are thinned in proportion to their age.
std::string WithTimeMark(std::string_view text, const TimeMark& mark);

}  // namespace cairn::client
