#include "fuse/callers/thread_calls.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string_view>
#include <system_error>
#include <thread>

#include "client/interrupt.h"
#include "common/net/unique_fd.h"

namespace cairn::fuse {
namespace {

std::string ThreadEntryPath(pid_t thread, const char* name) {
  const std::string id = std::to_string(thread);
  return "/proc/" + id + "/task/" + id + "/" + name;
}

}  // namespace

CurrentCall ParseCurrentCall(const std::string& text) {
  constexpr std::array<int64_t, 5> kWrites = {SYS_write, SYS_writev, SYS_pwrite64, SYS_pwritev, SYS_pwritev2};
  constexpr std::array<int64_t, 7> kWritesOnI386OrArm = {4, 146, 181, 334, 362, 379, 393};
  constexpr int kFlagsArgument = 6;
  if (text.starts_with("running")) return {.kind = CurrentCall::Kind::kRunning};
  std::istringstream fields(text);
  int64_t number = 0;
  if (!(fields >> number)) return {};
  if (uint64_t fd = 0; number == SYS_close && fields >> std::hex >> fd)
    return {.kind = CurrentCall::Kind::kOther, .fd = static_cast<int>(fd), .closes = true};
  if (std::ranges::count(kWrites, number) == 0) {
    if (std::ranges::count(kWritesOnI386OrArm, number) != 0) return {};
    return {.kind = CurrentCall::Kind::kOther,
            .truncates = number == SYS_ftruncate,
            .submits = number == SYS_io_submit};
  }
  uint64_t flags = 0;
  int fd = -1;
  for (int i = 0; number == SYS_pwritev2 && i < kFlagsArgument; ++i) {
    if (!(fields >> std::hex >> flags)) return {};
    if (i == 0) fd = static_cast<int>(flags);
  }
  return {.kind = CurrentCall::Kind::kWrite, .write_flags = static_cast<uint32_t>(flags), .fd = fd};
}

std::optional<uint64_t> ParseFinishedWrites(const std::string& text) {
  constexpr std::string_view kKey = "\nsyscw: ";
  const size_t at = text.find(kKey);
  if (at == std::string::npos) return std::nullopt;
  uint64_t count = 0;
  const auto [end, error] = std::from_chars(text.data() + at + kKey.size(), text.data() + text.size(), count);
  if (error != std::errc() || *end != '\n') return std::nullopt;
  return count;
}

class ThreadCalls::File {
 public:
  File(pid_t thread, const char* name)
      : thread_(thread), file_(open(ThreadEntryPath(thread, name).c_str(), O_RDONLY | O_CLOEXEC)) {}

  pid_t thread() const { return thread_; }
  std::string Text() const {
    std::array<char, 256> buffer{};
    const ssize_t got = file_ ? pread(file_.fd(), buffer.data(), buffer.size(), 0) : 0;
    return {buffer.data(), static_cast<size_t>(std::max<ssize_t>(got, 0))};
  }

 private:
  const pid_t thread_;
  const UniqueFd file_;
};

bool ProcIsOurs() {
  static const bool ours = [] {
    std::error_code error;
    return std::filesystem::read_symlink("/proc/self", error) == std::to_string(getpid());
  }();
  return ours;
}

CurrentCall ThreadCalls::CurrentOfSender(pid_t thread, bool may_be_async) {
  constexpr int kQuickAttempts = 4;
  const auto deadline = std::chrono::steady_clock::now() + kSenderSleepWait;
  for (int attempt = 1;; ++attempt) {
    const CurrentCall call = Current(thread);
    if (call.kind != CurrentCall::Kind::kRunning || std::chrono::steady_clock::now() > deadline) return call;
    if (attempt == kQuickAttempts) {
      if (may_be_async && UsesAsyncIo(thread)) return call;
      client::AboutToWait();
    }
    std::this_thread::sleep_for(std::chrono::microseconds(std::min(attempt * attempt, 1000)));
  }
}

std::optional<uint64_t> ThreadCalls::FinishedWrites(pid_t thread) {
  return ParseFinishedWrites(Read(thread, kIo));
}

CurrentCall ThreadCalls::Current(pid_t thread) { return ParseCurrentCall(Read(thread, kSyscall)); }

bool ThreadCalls::IsRingWorker(pid_t thread) { return Read(thread, kComm).starts_with("iou-"); }

bool ThreadCalls::UsesAsyncIo(pid_t thread) {
  std::ifstream maps(ThreadEntryPath(thread, "maps"));
  for (std::string line; std::getline(maps, line);) {
    if (line.ends_with("/[aio] (deleted)") || line.ends_with(":[io_uring]")) return true;
  }
  return false;
}

std::optional<uint64_t> ThreadCalls::InodeOf(pid_t thread, int fd) {
  std::ifstream info(ThreadEntryPath(thread, "fdinfo/") + std::to_string(fd));
  uint64_t inode = 0;
  for (std::string word; info >> word;) {
    if (word == "ino:" && info >> inode) return inode;
  }
  return std::nullopt;
}

std::string ThreadCalls::Read(pid_t thread, Entry entry) {
  constexpr std::array<const char*, kEntries> kNames = {"io", "syscall", "comm"};
  if (thread <= 0 || !ProcIsOurs()) return {};
  const size_t slot = static_cast<size_t>(thread) % kCachedThreads * kEntries + entry;
  std::shared_ptr<const File> file;
  {
    const MutexLock lock(mu_);
    file = files_[slot];
  }
  if (file && file->thread() == thread) {
    // The file of a thread that has exited stays unreadable when its id is reused.
    if (std::string text = file->Text(); !text.empty()) return text;
  }
  file = std::make_shared<const File>(thread, kNames[entry]);
  {
    const MutexLock lock(mu_);
    files_[slot] = file;
  }
  return file->Text();
}

}  // namespace cairn::fuse
