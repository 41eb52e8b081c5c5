// `cairn status --check`: the status as a monitoring plugin reports it.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>

#include "cli/core/context.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::cli {

// Exit codes: do not change the values.
enum class CheckState : uint8_t { kOk = 0, kWarning = 1, kCritical = 2, kUnknown = 3 };

// Finds the masters anew each time.
Result<proto::StatusResponse> AskForStatus(const Context& context);
CheckState CheckStateOf(const Result<proto::StatusResponse>& status);
// One line: "CAIRN WARNING - degraded: cs2 down ... | servers_up=2 ...".
std::string CheckLine(const Result<proto::StatusResponse>& status);
// Asks the master, prints the result and sets the exit code.
void RunStatusCheck(Context& context);

}  // namespace cairn::cli
