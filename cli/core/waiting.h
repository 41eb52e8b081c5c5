// Waiting for a condition or for a helper program.
//
// Thread-safety: one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

// Calls `done` until it returns true. False after the timeout, or on Ctrl-C.
bool WaitUntil(int64_t timeout_ms, const std::function<bool()>& done, int64_t interval_ms = 20);

// Runs a program as Spawn does, and returns its output when it has ended. An error quotes the last line.
Result<std::string> RunForOutput(const std::vector<std::string>& arguments, const std::string& output_file);

}  // namespace cairn::cli
