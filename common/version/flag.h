// The --build-info flag of every program.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

#include "common/version/version.h"

namespace cairn {

inline void AddBuildInfoFlag(CLI::App& app, const std::string& program) {
  const auto answer = [program] { throw CLI::CallForVersion(program + " " + BuildInfo(), 0); };
  app.add_flag_callback("--build-info", answer, "Display the version and the commit, and exit")
      ->configurable(false);
}

}  // namespace cairn
