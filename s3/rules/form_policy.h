// The signed JSON document that says what a form may upload.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string_view>

#include "s3/wire/request.h"

namespace cairn::s3 {

struct SizeRange {
  uint64_t min_bytes = 0;
  uint64_t max_bytes = UINT64_MAX;
};

// Checks `fields`, among them "bucket", against `policy`, which must cover them all. Returns what it allows
// of the file.
Result<SizeRange> CheckFormPolicy(std::string_view policy, const Fields& fields, int64_t now_unix_seconds);

}  // namespace cairn::s3
