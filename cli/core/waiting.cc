#include "cli/core/waiting.h"

#include <sys/wait.h>

#include <cerrno>
#include <chrono>
#include <thread>

#include "cli/core/context.h"
#include "cli/core/process.h"
#include "common/clock.h"
#include "common/input_text.h"

namespace cairn::cli {

bool WaitUntil(int64_t timeout_ms, const std::function<bool()>& done, int64_t interval_ms) {
  const Clock* clock = SystemClock::Get();
  const int64_t deadline_ns = clock->NowNanos() + timeout_ms * kNanosPerMilli;
  while (!done()) {
    if (clock->NowNanos() > deadline_ns || Interrupted()) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(interval_ms));
  }
  return true;
}

Result<std::string> RunForOutput(const std::vector<std::string>& arguments, const std::string& output_file) {
  CAIRN_ASSIGN_OR_RETURN(const pid_t pid, Spawn(arguments, output_file));
  int status = 0;
  while (waitpid(pid, &status, 0) < 0) {
    if (errno != EINTR) return ErrnoStatus(errno, "wait for " + arguments[0]);
  }
  CAIRN_ASSIGN_OR_RETURN(std::string output, ReadTextFile(output_file));
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return output;
  while (output.ends_with('\n')) output.pop_back();
  return Status(StatusCode::kFailedPrecondition,
                arguments[0] + " failed: " + output.substr(output.rfind('\n') + 1));
}

}  // namespace cairn::cli
