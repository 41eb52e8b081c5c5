// `cairn record status`, `trim`, `seal` and `consumer`, and the operands that all record commands share.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

#include "cli/admin/target.h"
#include "cli/core/context.h"
#include "cli/files/location.h"

namespace cairn::cli {

inline constexpr char kRecordPathHelp[] = "A record file, in the cluster or on a mount of it";

Result<ClusterPath> OpenRecordPath(const Context& context, Sessions& sessions, const std::string& argument);
// A number, "start" or "end".
Result<uint64_t> ParseRecordOffset(const std::string& text, const char* option);
void RegisterQueueCommands(CLI::App& group, Context& context);

}  // namespace cairn::cli
