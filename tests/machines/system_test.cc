#include "cli/core/system.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

namespace cairn::cli {
namespace {

TEST(RunProgram, AWatchSeesWhatTheProgramSaysWhileItRuns) {
  const std::string seen = testing::TempDir() + "seen-" + std::to_string(getpid());
  const ProgramWatch watch{.interval_ms = 10, .report = [&seen](const std::string& errors, int64_t) {
                             if (errors == "half way") std::ofstream{seen};
                           }};
  const auto result = RunProgram(
      {"sh", "-c", R"(echo half way >&2; until [ -e "$0" ]; do sleep 0.01; done)", seen}, 30'000, "", watch);
  std::filesystem::remove(seen);
  ASSERT_TRUE(result.ok()) << result.status().message();
  EXPECT_EQ(result->exit_code, 0);
}

}  // namespace
}  // namespace cairn::cli
