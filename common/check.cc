#include "common/check.h"

#include <cstdio>
#include <cstdlib>

#include "common/escape.h"

namespace cairn::internal {

void CheckFailed(const char* file, int line, const char* condition, std::string_view message) {
  std::fprintf(stderr, "%s:%d: internal error: check failed: %s%s%s\n", file, line, condition,
               message.empty() ? "" : ": ", EscapeLine(message).c_str());
  std::fflush(stderr);
  std::abort();
}

}  // namespace cairn::internal
