// `cairn snapshot` and its subcommands.
//
// Thread-safety: one thread.
#pragma once

#include "cli/core/context.h"

namespace cairn::cli {

// One line: what only the volume's snapshots hold. `quota_bytes` 0: no limit.
std::string SnapshotSpaceText(const std::string& volume, uint64_t bytes, uint64_t quota_bytes);

// These add to the group `snapshot`.
void RegisterSnapshotListCommand(CLI::App& group, Context& context);
void RegisterSnapshotDiffCommand(CLI::App& group, Context& context);
void RegisterSnapshotRestoreCommand(CLI::App& group, Context& context);
void RegisterSnapshotScheduleCommand(CLI::App& group, Context& context);
void RegisterSnapshotStreamCommands(CLI::App& group, Context& context);  // send, receive

}  // namespace cairn::cli
