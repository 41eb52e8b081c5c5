#include "fuse/callers/calling_process.h"

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <sstream>
#include <string_view>
#include <system_error>

#include "common/clock.h"
#include "fuse/callers/thread_calls.h"

namespace cairn::fuse {
namespace {

std::string ReadProcessEntry(pid_t id, const char* name) {
  std::ostringstream text;
  text << std::ifstream("/proc/" + std::to_string(id) + "/" + name).rdbuf();
  return text.str();
}

// 0 if it is missing. The kernel escapes line breaks in the process's name, so that cannot forge a line.
template <typename Number>
Number StatusField(const std::string& status, std::string_view line_start) {
  const size_t at = status.find(line_start);
  Number value = 0;
  if (at != std::string::npos) std::istringstream(status.substr(at + line_start.size())) >> value;
  return value;
}

}  // namespace

ProcessStatus ParseProcessStatus(const std::string& status) {
  // Exit drops the address space before it closes files, and exec closes them before it loads the program.
  return {StatusField<pid_t>(status, "\nTgid:"), StatusField<uint64_t>(status, "\nVmExe:") != 0};
}

std::optional<uint64_t> ParseStartTicks(const std::string& stat) {
  constexpr int kFieldsBeforeStart = 19;
  const size_t name_end = stat.rfind(')');  // the name may contain anything
  if (name_end == std::string::npos) return std::nullopt;
  std::istringstream fields(stat.substr(name_end + 1));
  std::string skipped;
  for (int i = 0; i < kFieldsBeforeStart; ++i) fields >> skipped;
  uint64_t ticks = 0;
  return fields >> ticks ? std::optional(ticks) : std::nullopt;
}

std::optional<Process> ProcessOf(pid_t thread) {
  if (thread <= 0 || !ProcIsOurs()) return Process();
  const ProcessStatus status = ParseProcessStatus(ReadProcessEntry(thread, "status"));
  if (status.id <= 0) return Process();
  // This must come first: reading `stat` blocks during an exec, which is waiting for this mount.
  if (!status.has_program) return std::nullopt;
  const std::optional<uint64_t> ticks = ParseStartTicks(ReadProcessEntry(status.id, "stat"));
  if (!ticks) return Process();
  return Process{status.id, static_cast<int64_t>(*ticks) * (kNanosPerSecond / sysconf(_SC_CLK_TCK))};
}

bool RunsBash(const Process& process) {
  std::error_code unreadable;
  const std::string name =
      std::filesystem::read_symlink("/proc/" + std::to_string(process.id) + "/exe", unreadable).filename();
  const std::string_view program =
      std::string_view(name).substr(0, name.find_first_of(" -"));  // "bash (deleted)", "bash-static"
  return program == "bash";
}

}  // namespace cairn::fuse
