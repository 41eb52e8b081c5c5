// Copies and compares the bytes of open files, in time proportional to their data and not to their holes.
//
// Thread-safety: no state; each Reader and Writer belongs to the calling thread.
#pragma once

#include <cstdint>

#include "cli/copy/progress.h"
#include "cli/copy/throttle.h"
#include "cli/copy/tree.h"

namespace cairn::cli {

// Either may be null.
struct Meters {
  Progress* progress = nullptr;
  Throttle* throttle = nullptr;

  // `covered_bytes` of the file are dealt with, for which `moved_bytes` had to be sent.
  void Advance(uint64_t covered_bytes, uint64_t moved_bytes) const {
    if (progress != nullptr)
      moved_bytes == 0 ? progress->AddSkipped(covered_bytes) : progress->AddBytes(covered_bytes);
    if (throttle != nullptr && moved_bytes != 0) throttle->Wait(moved_bytes);
  }
};

bool AllZero(std::span<const std::byte> data);

// Copies from `start` to the end into a regular file that is `start` bytes long, leaving holes for zeros.
// Does not chase the end of a growing source. Returns the size of the copy.
Result<uint64_t> CopySparse(Reader& reader, Writer& writer, uint64_t start, Meters meters);
// Overwrites [begin, end) of a file that is at least so long.
Status CopyRange(Reader& reader, Writer& writer, uint64_t begin, uint64_t end, Meters meters);
// Writes every byte in order, for pipes and devices.
Status CopyDense(Reader& reader, Writer& writer, Meters meters);

struct Comparison {
  uint64_t equal_bytes = 0;  // at the start of both files
  bool identical = false;
};
// A failure to read `second` is also left in `unread`. The bytes before `start` count as equal.
Result<Comparison> CompareContent(Reader& first, Reader& second, Meters meters, Status* unread = nullptr,
                                  uint64_t start = 0);

}  // namespace cairn::cli
