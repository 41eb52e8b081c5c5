#include "fuse/callers/thread_state.h"

#include <cerrno>
#include <charconv>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string_view>

#include "fuse/callers/thread_calls.h"

namespace cairn::fuse {

ThreadState ParseThreadState(const std::string& stat) {
  constexpr int kFieldsBeforeTimes = 10;
  const size_t name_end = stat.rfind(')');  // the name may contain anything
  if (name_end == std::string::npos) return {};
  std::istringstream fields(stat.substr(name_end + 1));
  char state = 0;
  fields >> state;
  std::string skipped;
  for (int i = 0; i < kFieldsBeforeTimes; ++i) fields >> skipped;
  uint64_t user = 0;
  uint64_t system = 0;
  if (!(fields >> user >> system)) return {};
  ThreadState result{.cpu_ticks = user + system};
  if (state == 'R') result.kind = ThreadState::Kind::kRunnable;
  if (std::string_view("STtZX").find(state) != std::string_view::npos) result.kind = ThreadState::Kind::kIdle;
  return result;
}

ThreadState InspectThread(pid_t thread) {
  // A missing file would prove nothing: /proc may hide other users' processes.
  if (kill(thread, 0) != 0 && errno == ESRCH) return {.kind = ThreadState::Kind::kIdle};
  return ProcIsOurs() ? InspectInProc(thread) : ThreadState{};
}

pid_t OwnNumberInProc() {
  thread_local const pid_t number = [] {
    std::error_code error;
    const std::string name = std::filesystem::read_symlink("/proc/thread-self", error).filename();
    pid_t found = -1;
    std::from_chars(name.data(), name.data() + name.size(), found);
    return found;
  }();
  return number;
}

ThreadState InspectInProc(pid_t number) {
  const std::string id = std::to_string(number);
  const auto read = [&id](const char* name) {
    std::ostringstream text;
    text << std::ifstream("/proc/" + id + "/task/" + id + "/" + name).rdbuf();
    return text.str();
  };
  // Reading `stat` blocks while the process is inside exec, where it may sleep in a flush to this mount.
  const std::string status = read("status");
  if (status.find("\nState:\tS") != std::string::npos) return {.kind = ThreadState::Kind::kIdle};
  if (status.find("\nState:\tD") != std::string::npos) return {};
  return ParseThreadState(read("stat"));
}

}  // namespace cairn::fuse
