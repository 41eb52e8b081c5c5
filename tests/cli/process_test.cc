// How the commands of a local cluster tell whether one of its daemons runs.
#include "cli/core/process.h"

#include <gtest/gtest.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <fstream>
#include <thread>

namespace cairn::cli {
namespace {

TEST(RunningDaemon, OneThatIsDyingIsGoneOnlyWithItsLastThread) {
  const pid_t child = fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    prctl(PR_SET_NAME, "cairn-master");
    std::thread([] {
      std::this_thread::sleep_for(std::chrono::milliseconds(300));
      _exit(0);
    }).detach();
    syscall(SYS_exit, 0);  // this thread only
  }
  const std::string pid_file = ::testing::TempDir() + "/dying-" + std::to_string(child) + ".pid";
  std::ofstream(pid_file) << child;
  while (std::ifstream("/proc/" + std::to_string(child) + "/cmdline").peek() != EOF) std::this_thread::yield();
  EXPECT_EQ(RunningDaemon(pid_file, "cairn-master"), 0);
  EXPECT_EQ(waitpid(child, nullptr, WNOHANG), child);
  unlink(pid_file.c_str());
}

}  // namespace
}  // namespace cairn::cli
