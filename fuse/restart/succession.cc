#include "fuse/restart/succession.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <charconv>
#include <csignal>
#include <filesystem>
#include <thread>

#include "common/clock.h"
#include "common/daemon.h"
#include "common/input_text.h"
#include "common/log.h"
#include "common/net/local_socket.h"
#include "common/net/unique_fd.h"

namespace cairn::fuse {
namespace {

constexpr std::string_view kHandoverFlag = "--handover=";
constexpr std::chrono::seconds kRehearsalTime{15};
// Part of the format, not a message: do not change it.
constexpr std::string_view kRehearsed = "ready to take over";

// The record in a file that survives execve, and the arguments that name it.
class Bequest {
 public:
  explicit Bequest(const proto::MountHandover& record)
      : file_(memfd_create("cairn-handover", 0)),
        words_(record.arguments().begin(), record.arguments().end()) {
    if (!file_ || !record.SerializeToFileDescriptor(file_.fd()))
      status_ = ErrnoStatus(errno, "writing the mount's state");
    words_.push_back(std::string(kHandoverFlag) + std::to_string(file_.fd()));
    for (std::string& word : words_) argv_.push_back(word.data());
    argv_.push_back(nullptr);
  }

  const Status& status() const { return status_; }
  char* const* argv() const { return argv_.data(); }

 private:
  UniqueFd file_;
  std::vector<std::string> words_;
  std::vector<char*> argv_;
  Status status_;
};

void SetDescriptorFlags(const proto::MountHandover& record, int flags) {
  for (const int fd : {record.fuse_fd(), record.asker_fd(), record.former_program_fd()})
    (void)fcntl(fd, F_SETFD, flags);
}

// nullopt: it had to be killed.
std::optional<int> AwaitRehearsal(pid_t child) {
  const auto deadline = std::chrono::steady_clock::now() + kRehearsalTime;
  int status = 0;
  while (waitpid(child, &status, WNOHANG) == 0) {
    if (std::chrono::steady_clock::now() > deadline) {
      kill(child, SIGKILL);
      (void)waitpid(child, &status, 0);
      return std::nullopt;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  return status;
}

std::string HowItEnded(int status) {
  return WIFSIGNALED(status) ? fmt::format("it was ended by signal {}", WTERMSIG(status))
                             : fmt::format("it exited with code {}", WEXITSTATUS(status));
}

}  // namespace

std::string OwnProgram() {
  std::error_code error;
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel passes an address
  const auto called = std::filesystem::absolute(reinterpret_cast<const char*>(getauxval(AT_EXECFN)), error);
  return std::filesystem::equivalent(called, "/proc/self/exe", error)
             ? called
             : std::filesystem::read_symlink("/proc/self/exe", error);
}

Status Rehearse(const proto::MountHandover& record) {
  const Bequest bequest(record);
  CAIRN_RETURN_IF_ERROR(bequest.status());
  const UniqueFd output(memfd_create("cairn-rehearsal", MFD_CLOEXEC));
  if (!output) return ErrnoStatus(errno, "memfd_create");
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  for (const int fd : {STDOUT_FILENO, STDERR_FILENO})
    posix_spawn_file_actions_adddup2(&actions, output.fd(), fd);
  pid_t child = 0;
  const int error = posix_spawn(&child, record.program().c_str(), &actions, nullptr, bequest.argv(), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return ErrnoStatus(error, record.program());
  const std::optional<int> status = AwaitRehearsal(child);
  std::string said(2048, '\0');
  said.resize(std::max<ssize_t>(0, pread(output.fd(), said.data(), said.size(), 0)));
  if (status == 0 && said.find(kRehearsed) != std::string::npos) return Status::Ok();
  std::ranges::replace(said, '\n', ' ');
  if (status == 0) said = "it is not cairn-mount, or of a release without restarts";
  if (said.empty()) said = status ? HowItEnded(*status) : "it hung";
  if (status && WIFEXITED(*status) && WEXITSTATUS(*status) == kExitUsage)
    said = "it refuses the mount's options, or is of a release without restarts: " + said;
  return {StatusCode::kFailedPrecondition,
          record.program() + " cannot take over: " + std::string(TrimPadding(said))};
}

Status ExecSuccessor(const proto::MountHandover& record) {
  const Bequest bequest(record);
  CAIRN_RETURN_IF_ERROR(bequest.status());
  FlushLog();
  SetDescriptorFlags(record, 0);
  if (record.failure().empty()) {
    execv(record.program().c_str(), bequest.argv());
  } else {
    fexecve(record.former_program_fd(), bequest.argv(), environ);
  }
  Status failure = ErrnoStatus(errno, record.program());
  SetDescriptorFlags(record, FD_CLOEXEC);
  return failure;
}

Result<std::optional<proto::MountHandover>> TakeInheritance(int* argc, char** argv) {
  const std::string_view last = *argc > 1 ? argv[*argc - 1] : "";
  if (!last.starts_with(kHandoverFlag)) return std::optional<proto::MountHandover>();
  --*argc;
  int fd = -1;
  (void)std::from_chars(last.begin() + kHandoverFlag.size(), last.end(), fd);
  const UniqueFd file(fd);
  proto::MountHandover record;
  if (lseek(fd, 0, SEEK_SET) != 0 || !record.ParseFromFileDescriptor(fd))
    return Status(StatusCode::kInvalidArgument, "--handover is only for `cairn mount restart`: leave it out");
  if (record.format() != kHandoverFormat)
    return Status(
        StatusCode::kVersionMismatch,
        fmt::format("the mount's state has format {}, and this release reads {}: unmount and mount again",
                    record.format(), kHandoverFormat));
  if (!record.rehearsal()) SetDescriptorFlags(record, FD_CLOEXEC);
  prctl(PR_SET_NAME, "cairn-mount");  // fexecve names a process after the descriptor
  return std::optional(std::move(record));
}

void GiveBack(proto::MountHandover record, const std::string& why) {
  if (!record.failure().empty() || record.rehearsal()) return;
  record.set_failure(record.program() + " gave the mount back: " + why);
  record.set_program(record.former_program());
  CAIRN_LOG(Error, "the former program cannot be run: {}", ExecSuccessor(record).message());
}

void ConcludeSuccession(const proto::MountHandover& record, const std::string& version) {
  if (record.rehearsal()) return fmt::print("{}\n", kRehearsed);
  close(record.former_program_fd());
  const int64_t paused_ms = (SystemClock::Get()->NowNanos() - record.paused_ns()) / kNanosPerMilli;
  CAIRN_LOG(Info, "restarted as {} after a pause of {} ms", version, paused_ms);
  const std::string answer =
      record.failure().empty() ? fmt::format("{}{} {}\n{}", kRestarted, paused_ms, version, record.program())
                               : record.failure();
  (void)net::SendLocally(net::Socket(record.asker_fd()), std::as_bytes(std::span(answer)),
                         {});  // it may have left
}

}  // namespace cairn::fuse
