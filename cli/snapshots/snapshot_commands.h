// `cairn snapshot` and its subcommands.
//
// Thread-safety: one thread.
#pragma once

#include "cli/core/context.h"

namespace cairn::cli {

// These add to the group `snapshot`.
void RegisterSnapshotListCommand(CLI::App& group, Context& context);
void RegisterSnapshotDiffCommand(CLI::App& group, Context& context);
void RegisterSnapshotRestoreCommand(CLI::App& group, Context& context);
void RegisterSnapshotScheduleCommand(CLI::App& group, Context& context);
void RegisterSnapshotStreamCommands(CLI::App& group, Context& context);  // send, receive

}  // namespace cairn::cli
