// `cairn cat --quorum` and `cairn locate`.
//
// Thread-safety: the command's thread only.
#pragma once

#include <string>

#include "cli/core/context.h"
#include "cli/files/operands.h"

namespace cairn::cli {

// `quorum` is the flag's value, "true" without one.
void RunQuorumCat(Context& context, const Operands& operands, const std::string& quorum);
void RegisterLocateCommand(CLI::App& app, Context& context);

}  // namespace cairn::cli
