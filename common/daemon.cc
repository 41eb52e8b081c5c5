#include "common/daemon.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <vector>

#include "common/private_files.h"
#include "common/replace_file.h"

namespace cairn {
namespace {

void RaiseOpenFileLimit(uint64_t wanted) {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  const rlim_t target = std::min<rlim_t>(wanted, limit.rlim_max);
  if (limit.rlim_cur >= target) return;
  limit.rlim_cur = target;
  if (setrlimit(RLIMIT_NOFILE, &limit) != 0) {
    CAIRN_LOG(Warning, "cannot raise the limit of open files to {}", target);
  }
}

// The starter's side of going to the background: waits for one byte (ready) or for the end of the daemon.
[[noreturn]] void WaitForDaemon(int ready_fd, pid_t child) {
  char byte = 0;
  ssize_t got;
  do {
    got = read(ready_fd, &byte, 1);
  } while (got < 0 && errno == EINTR);
  if (got == 1) _exit(kExitOk);
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  _exit(WIFEXITED(status) && WEXITSTATUS(status) != 0 ? WEXITSTATUS(status) : kExitFailure);
}

// Otherwise a file of the daemon would get that number, and be logged to or replaced.
void OpenClosedStandardStreams() {
  for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (fcntl(fd, F_GETFD) < 0) (void)open("/dev/null", O_RDWR);
  }
}

// Returns the starter's descriptors above the standard streams, and withholds them from children such as fusermount3.
// One that a flag names as /dev/fd/N is left out, because a reload or restart opens it again.
std::vector<int> TakeInheritedDescriptors() {
  std::vector<int> inherited;
  const auto flags = ReadSmallFile("/proc/self/cmdline");
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd", error)) {
    const int fd = std::stoi(entry.path().filename());
    const auto named = [&](char end) { return flags.ok() && flags->find(fmt::format("/fd/{}{}", fd, end)) != std::string::npos; };
    if (named('\0') || named(',') || named('/')) continue;
    if (fd > STDERR_FILENO && fcntl(fd, F_GETFD) == 0 && fcntl(fd, F_SETFD, FD_CLOEXEC) == 0) inherited.push_back(fd);
  }
  return inherited;
}

// Whether a reader may wait for the end of standard error. A container's own log ends only with the container.
bool StandardErrorIsCollected() {
  struct stat own {}, init {};
  if (fstat(STDERR_FILENO, &own) != 0 || !(S_ISFIFO(own.st_mode) || S_ISSOCK(own.st_mode))) return false;
  return std::ranges::none_of(std::initializer_list<const char*>{"/proc/1/fd/1", "/proc/1/fd/2"}, [&](const char* path) {
    return stat(path, &init) == 0 && init.st_dev == own.st_dev && init.st_ino == own.st_ino;
  });
}

// Unlike syslog(3), a descriptor also carries the message of a failed assertion, and outlasts a mount's restart.
bool SendStandardErrorToSystemLog() {
  const sockaddr_un address{.sun_family = AF_UNIX, .sun_path = "/dev/log"};
  for (const int type : {SOCK_DGRAM, SOCK_STREAM}) {
    const int fd = socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);  // a stalled logger loses lines, and stops nothing
    if (fd < 0) continue;
    const bool connected = connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
    if (connected) {
      CAIRN_LOG(Info, "the log continues in the system log");
      dup2(fd, STDERR_FILENO);
    }
    close(fd);
    if (connected) return true;
  }
  CAIRN_LOG(Warning, "the rest of the log is discarded: standard error is a pipe and there is no system log; use --log-file");
  return false;
}

}  // namespace

struct Daemon::State {
  DaemonOptions options;
  std::vector<int> inherited_fds;
  int signal_fd = -1;
  int wake_fd = -1;
  int ready_fd = -1;
  bool pid_file_written = false;
  std::atomic<bool> shutdown{false};
};

Result<std::unique_ptr<Daemon>> Daemon::Start(const DaemonOptions& options) {
  std::unique_ptr<Daemon> daemon(new Daemon);
  daemon->state_ = std::make_unique<State>();
  State& state = *daemon->state_;
  state.options = options;

  OpenClosedStandardStreams();
  if (options.background) {
    state.inherited_fds = TakeInheritedDescriptors();
    // They are rotated or removed after the daemon has left this directory.
    for (std::string* path : {&state.options.log.file, &state.options.pid_file}) {
      std::error_code error;
      if (const auto absolute = std::filesystem::absolute(*path, error); !error) *path = absolute;
    }
    int fds[2];
    if (pipe2(fds, O_CLOEXEC) != 0) return ErrnoStatus(errno, "pipe");
    const pid_t child = fork();
    if (child < 0) return ErrnoStatus(errno, "fork");
    if (child > 0) {
      close(fds[1]);
      WaitForDaemon(fds[0], child);
    }
    close(fds[0]);
    state.ready_fd = fds[1];
  }

  CAIRN_RETURN_IF_ERROR(SetUpLogging(state.options.log));
  RaiseOpenFileLimit(options.max_open_files);

  signal(SIGPIPE, SIG_IGN);
  signal(SIGHUP, SIG_IGN);
  sigset_t mask;
  sigemptyset(&mask);
  sigaddset(&mask, SIGTERM);
  sigaddset(&mask, SIGINT);
  sigaddset(&mask, SIGUSR1);
  sigaddset(&mask, SIGUSR2);
  if (options.reloads) sigaddset(&mask, SIGHUP);  // a blocked signal stays pending, ignored or not
  if (pthread_sigmask(SIG_BLOCK, &mask, nullptr) != 0) return ErrnoStatus(errno, "block signals");
  state.signal_fd = signalfd(-1, &mask, SFD_CLOEXEC);
  if (state.signal_fd < 0) return ErrnoStatus(errno, "signalfd");
  state.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (state.wake_fd < 0) return ErrnoStatus(errno, "eventfd");
  return daemon;
}

Daemon::~Daemon() {
  if (state_ == nullptr) return;
  if (state_->pid_file_written) {
    // After a lazy unmount, the next mount may have taken the file over.
    const auto named = ReadSmallFile(state_->options.pid_file);
    if (named.ok() && *named == std::to_string(getpid()) + "\n") unlink(state_->options.pid_file.c_str());
  }
  for (int fd : {state_->signal_fd, state_->wake_fd, state_->ready_fd}) {
    if (fd >= 0) close(fd);
  }
  FlushLog();
}

Status Daemon::Ready() {
  State& state = *state_;
  if (!state.options.pid_file.empty()) {
    CAIRN_RETURN_IF_ERROR(WriteFileAtomically(state.options.pid_file, std::to_string(getpid()) + "\n"));
    state.pid_file_written = true;
  }
  if (state.ready_fd >= 0) {
    // Not earlier: while autofs waits for a mount, it blocks all but its own process group at the mount point.
    setsid();
    // From here on nobody reads our terminal output: let go of the starter's descriptors.
    const int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (null_fd < 0) return ErrnoStatus(errno, "open /dev/null");
    dup2(null_fd, STDIN_FILENO);
    dup2(null_fd, STDOUT_FILENO);
    if (!state.options.log.file.empty() || (StandardErrorIsCollected() && !SendStandardErrorToSystemLog()))
      dup2(null_fd, STDERR_FILENO);
    close(null_fd);
    for (const int fd : state.inherited_fds) close(fd);
    if (chdir("/") != 0) return ErrnoStatus(errno, "chdir /");
    const char byte = 'r';
    while (write(state.ready_fd, &byte, 1) < 0 && errno == EINTR) {
    }
    close(state.ready_fd);
    state.ready_fd = -1;
  }
  return Status::Ok();
}

namespace {
// With SA_RESETHAND: the signal after it has its default effect.
void IgnoreOnce(int) {}
}  // namespace

void Daemon::WaitForShutdown(const std::function<void()>& reload) {
  State& state = *state_;
  pollfd fds[2] = {{state.signal_fd, POLLIN, 0}, {state.wake_fd, POLLIN, 0}};
  bool by_signal = false;
  while (!state.shutdown.load()) {
    if (poll(fds, 2, -1) < 0 && errno != EINTR) break;
    if ((fds[0].revents & POLLIN) != 0) {
      signalfd_siginfo info{};
      if (read(state.signal_fd, &info, sizeof info) == sizeof info) {
        if (info.ssi_signo == SIGHUP) {
          if (reload) reload();
          continue;
        }
        // More in the log while somebody looks for something, and back: also where no master can be asked, as in a mount.
        if (info.ssi_signo == SIGUSR1 || info.ssi_signo == SIGUSR2) {
          const std::string level = info.ssi_signo == SIGUSR1 ? "debug" : state.options.log.level;
          (void)SetLogLevel(level);
          LogLine(LogLevel::kError, "the log level is " + level + " from now on");
          continue;
        }
        CAIRN_LOG(Info, "signal {} received, shutting down", info.ssi_signo);
        by_signal = true;
      }
      state.shutdown.store(true);
    }
  }
  // A second signal ends the process at once, in case the orderly end takes too long for somebody. When the
  // end was not asked for by a signal (a mount that was unmounted), the first one only asks for what is under
  // way already.
  struct sigaction action {};
  action.sa_handler = by_signal ? SIG_DFL : IgnoreOnce;
  action.sa_flags = by_signal ? 0 : static_cast<int>(SA_RESETHAND | SA_RESTART);
  sigaction(SIGTERM, &action, nullptr);
  sigaction(SIGINT, &action, nullptr);
  sigset_t mask;
  sigemptyset(&mask);
  sigaddset(&mask, SIGTERM);
  sigaddset(&mask, SIGINT);
  pthread_sigmask(SIG_UNBLOCK, &mask, nullptr);
}

void Daemon::RequestShutdown() {
  state_->shutdown.store(true);
  const uint64_t one = 1;
  while (write(state_->wake_fd, &one, sizeof one) < 0 && errno == EINTR) {
  }
}

bool Daemon::ShutdownRequested() const {
  sigset_t pending;  // nobody takes the signals before WaitForShutdown
  sigpending(&pending);
  return state_->shutdown.load() || sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1;
}

Status WriteFileAtomically(const std::string& path, const std::string& content) {
  ReplaceFileOptions options;
  options.temporary = {".tmp." + std::to_string(getpid()), 0644};
  options.prepare = [](int fd) {
    PublishFile(fd);
    return 0;
  };
  return ReplaceFile(path, content, options);
}

Result<std::string> ReadSmallFile(const std::string& path, size_t max_bytes) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return ErrnoStatus(errno, "open " + path);
  std::string content;
  char buffer[4096];
  for (;;) {
    const ssize_t n = read(fd, buffer, sizeof buffer);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) {
      const Status status = ErrnoStatus(errno, "read " + path);
      close(fd);
      return status;
    }
    if (n == 0) break;
    content.append(buffer, static_cast<size_t>(n));
    if (content.size() > max_bytes) {
      close(fd);
      return Status(StatusCode::kInvalidArgument,
                    path + " is larger than " + std::to_string(max_bytes) + " bytes");
    }
  }
  close(fd);
  return content;
}

namespace {
std::string FirstLine(const std::string& path) {
  auto content = ReadSmallFile(path, 4096);
  if (!content.ok()) return {};
  return content->substr(0, content->find('\n'));
}
}  // namespace

std::string HostIdentity() {
  std::string id = FirstLine("/etc/machine-id");
  if (!id.empty()) return id;
  char name[256] = {};
  if (gethostname(name, sizeof name - 1) == 0) return name;
  return "unknown-host";
}

std::string BootIdentity() { return FirstLine("/proc/sys/kernel/random/boot_id"); }

}  // namespace cairn
