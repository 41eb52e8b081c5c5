// Tells on standard error, every few seconds, how far a long command is.
//
// Thread-safety: none.
#pragma once

#include <chrono>
#include <ostream>
#include <string>

#include "cli/core/context.h"

namespace cairn::cli {

class ProgressLines {
 public:
  explicit ProgressLines(const Context& context) : context_(context) {}

  // kInterrupted after Ctrl-C.
  Status Tell(const std::string& text) {
    if (Interrupted()) return {StatusCode::kInterrupted, "interrupted: " + text};
    const auto now = std::chrono::steady_clock::now();
    if (now - told_ < std::chrono::milliseconds(context_.progress_line_ms)) return Status::Ok();
    told_ = now;
    *context_.err << text << std::endl;
    return Status::Ok();
  }

 private:
  const Context& context_;
  std::chrono::steady_clock::time_point told_ = std::chrono::steady_clock::now();
};

}  // namespace cairn::cli
