// Checks that copies equal their sources (--verify).
//
// Thread-safety: no state.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/copy/content.h"
#include "cli/core/context.h"

namespace cairn::cli {

struct CopiedFile {
  std::string source;
  std::string destination;
};

// Reads both sides and reports each file that differs or is unreadable. Returns their number. `throttle` may
// be null.
uint64_t VerifyCopies(Context& context, Tree& from, Tree& to, const std::vector<CopiedFile>& files,
                      Progress& progress, Throttle* throttle = nullptr);

}  // namespace cairn::cli
