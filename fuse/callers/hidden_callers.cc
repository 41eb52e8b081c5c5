#include "fuse/callers/hidden_callers.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <fstream>

#include "common/log.h"
#include "common/net/unique_fd.h"
#include "fuse/callers/thread_calls.h"

namespace cairn::fuse {
namespace {

bool HasPtraceCapability() {
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  return syscall(SYS_capget, &header, sets.data()) == 0 && (sets[0].effective & (1U << CAP_SYS_PTRACE)) != 0;
}

}  // namespace

void HiddenCallers::CheckMachine() {
  constexpr int kNobodyTraces = 3;
  if (!ProcIsOurs()) return Note("/proc is not that of its PID namespace");
  int scope = 0;
  std::ifstream("/proc/sys/kernel/yama/ptrace_scope") >> scope;
  if (scope >= kNobodyTraces || (scope > 0 && !HasPtraceCapability()))
    Note("kernel.yama.ptrace_scope forbids tracing them");
}

void HiddenCallers::Check(pid_t thread) {
  if (cause_.load() != nullptr) return;
  if (thread == 0) return Note("they are outside its PID namespace");
  // The sender of an asynchronous write may just have exited, which gives other errors.
  const UniqueFd file(open(fmt::format("/proc/{}/syscall", thread).c_str(), O_RDONLY | O_CLOEXEC));
  char first = 0;
  if ((!file || read(file.fd(), &first, 1) < 0) && (errno == EACCES || errno == EPERM))
    Note("it may not trace them");
}

std::string HiddenCallers::Warning() const {
  const char* cause = cause_.load();
  if (cause == nullptr) return {};
  return fmt::format(
      "callers are hidden from the mount ({}), so RWF_APPEND can overwrite what other mounts wrote, and long "
      "appends can be torn; run it in the host's PID namespace with CAP_SYS_PTRACE, or lock shared files",
      cause);
}

void HiddenCallers::Note(const char* cause) {
  const char* none = nullptr;
  if (cause_.compare_exchange_strong(none, cause)) CAIRN_LOG(Warning, "{}", Warning());
}

}  // namespace cairn::fuse
