#include "fuse/callers/caller_watch.h"

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>
#include <string_view>

#include "common/clock.h"
#include "fuse/interruption.h"

namespace cairn::fuse {
namespace {

constexpr int64_t kCallerPollNanos = 500 * kNanosPerMilli;
constexpr int64_t kCallerMemoryNanos = 10 * kNanosPerSecond;

// Empty if the thread is gone. Unlike `stat`, this file can be read while its process waits inside exec.
std::string ProcStatus(pid_t thread) {
  std::stringstream text;
  text << std::ifstream("/proc/" + std::to_string(thread) + "/status").rdbuf();
  return text.str();
}

// An exiting thread gives up its memory before it waits for its I/O and closes its files. Kernel threads
// never had any; they ignore every signal.
bool IsExiting(const std::string& status) {
  const auto has = [&](const char* text) { return status.find(text) != std::string::npos; };
  return !has("\nVmSize:") && !has("\nState:\tZ") && !has("\nSigIgn:\tffffffff");
}

}  // namespace

CallerWatch::Fate CallerWatch::Check(pid_t thread, int64_t now_ns) {
  Known known;
  {
    const MutexLock lock(mu_);
    if (now_ns - pruned_ns_ > kCallerMemoryNanos) {
      pruned_ns_ = now_ns;
      std::erase_if(known_,
                    [&](const auto& entry) { return now_ns - entry.second.checked_ns > kCallerMemoryNanos; });
    }
    const auto [entry, added] = known_.try_emplace(thread);
    if (!added && now_ns - entry->second.checked_ns < kCallerPollNanos) return entry->second.fate;
    entry->second.checked_ns = now_ns;
    known = entry->second;
  }
  known.fate = Inspect(thread, &known.process);
  const MutexLock lock(mu_);
  known_[thread] = known;
  return known.fate;
}

CallerWatch::Fate CallerWatch::Inspect(pid_t thread, pid_t* process) {
  constexpr std::string_view kProcess = "\nTgid:";
  std::string status = ProcStatus(thread);
  if (const size_t at = status.find(kProcess); at != std::string::npos) {
    *process = static_cast<pid_t>(std::strtol(status.c_str() + at + kProcess.size(), nullptr, 10));
  } else if (*process == 0) {
    return Fate::kAlive;
  } else {
    status = ProcStatus(*process);
    if (status.empty()) return kill(*process, 0) != 0 && errno == ESRCH ? Fate::kKilled : Fate::kAlive;
  }
  if (FatalSignalIn(status)) return Fate::kKilled;
  if (status.starts_with("Name:\tumount\n")) return Fate::kUnmounting;
  return IsExiting(status) ? Fate::kExiting : Fate::kAlive;
}

}  // namespace cairn::fuse
