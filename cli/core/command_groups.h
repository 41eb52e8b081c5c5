// The order and headings of the commands in `cairn --help`.
//
// Thread-safety: as the app given.
#pragma once

namespace CLI {  // NOLINT(readability-identifier-naming)
class App;
}

namespace cairn::cli {

// Call it once all commands are there, or they would inherit the layout for their own help.
void GroupCommandsByTask(CLI::App& app);

}  // namespace cairn::cli
