// Points in time as people write them.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "common/status.h"

namespace cairn::cli {

// In Unix seconds. Takes "2026-12-30", "2026-12-30 14:05", "2026-12-30T14:05:10Z" and "14:05" (today), in
// local time unless a zone follows; "@1798639510"; "now"; and an age such as "2h" or "1 hour ago".
// "today" and "yesterday" stand for dates, and "UTC" is a zone.
Result<int64_t> ParseMoment(std::string_view text, int64_t now_seconds);

}  // namespace cairn::cli
