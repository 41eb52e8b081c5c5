#include "cli/core/system.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <pwd.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <csignal>
#include <deque>
#include <filesystem>
#include <functional>
#include <sstream>

#include "cli/core/process.h"
#include "common/config/default_cluster.h"
#include "common/durable_files.h"
#include "common/input_text.h"
#include "common/replace_file.h"

namespace cairn::cli {
namespace {

// Longer than any of the units may take to stop and start.
constexpr int64_t kSystemctlTimeoutMs = 300'000;
constexpr size_t kMaxExactFileBytes = 16 << 20;
constexpr int kMaxLinksOrLevels = 40;
constexpr int kHeldDirectoryFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;

Result<std::string> ReadFromStart(int fd, const std::string& path) {
  std::string content;
  std::array<char, 8192> buffer{};
  while (content.size() <= kMaxExactFileBytes) {
    const ssize_t got = pread(fd, buffer.data(), buffer.size(), std::ssize(content));
    if (got < 0) return ErrnoStatus(errno, "read " + path);
    if (got == 0) return content;
    content.append(buffer.data(), static_cast<size_t>(got));
  }
  return Status(StatusCode::kFileTooLarge, path + " is larger than 16 MiB; is this the right file?");
}

// Takes the result of open(2).
Result<std::optional<std::string>> ReadIfOpened(const UniqueFd& file, const std::string& path) {
  if (!file && errno == ENOENT) return std::optional<std::string>();
  if (!file) return ErrnoStatus(errno, "open " + path);
  CAIRN_ASSIGN_OR_RETURN(std::string content, ReadFromStart(file.fd(), path));
  return std::optional(std::move(content));
}

Result<int> AwaitProgramExit(pid_t pid, int64_t timeout_ms, int errors_fd, const ProgramWatch& watch) {
  constexpr int kPollMs = 5;
  int64_t reported_ms = 0;
  for (int64_t waited_ms = 0; waited_ms < timeout_ms; waited_ms += kPollMs) {
    if (watch.report && waited_ms - reported_ms >= watch.interval_ms) {
      reported_ms = waited_ms;
      const auto errors = ReadFromStart(errors_fd, "");
      watch.report(errors.ok() ? std::string(TrimPadding(*errors)) : "", waited_ms / 1000);
    }
    int status = 0;
    const pid_t ended = waitpid(pid, &status, WNOHANG);
    if (ended < 0) return ErrnoStatus(errno, "wait");
    if (ended == pid) return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    usleep(kPollMs * 1000);
  }
  kill(pid, SIGKILL);
  return Status(StatusCode::kTimeout, fmt::format("it did not end in {} s", timeout_ms / 1000));
}

Result<std::string> TargetOfRootsLink(int directory, const std::filesystem::path& path) {
  const UniqueFd link(openat(directory, path.filename().c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  struct stat found{};
  if (!link || fstat(link.fd(), &found) != 0) return ErrnoStatus(errno, "open " + path.string());
  if (S_ISBLK(found.st_mode) || S_ISCHR(found.st_mode)) {
    return Status(StatusCode::kNotDirectory, path.string() +
                                                 " is a device, and Cairn formats nothing; mount a file "
                                                 "system, and name its directory");
  }
  if (!S_ISLNK(found.st_mode))
    return Status(StatusCode::kNotDirectory, path.string() + " is not a directory");
  if (found.st_uid != 0) {
    return Status(StatusCode::kAccessDenied,
                  path.string() + " is a symbolic link that root does not own; use the directory itself");
  }
  std::array<char, PATH_MAX> target{};
  if (readlinkat(link.fd(), "", target.data(), target.size() - 1) < 0)
    return ErrnoStatus(errno, "read " + path.string());
  return std::string(target.data());
}

Result<std::vector<std::string>> NamesAtDescriptor(int fd, const std::string& path) {
  UniqueFd own(openat(fd, ".", kHeldDirectoryFlags));
  DIR* const directory = own ? fdopendir(own.fd()) : nullptr;
  if (directory == nullptr) return ErrnoStatus(errno, "list " + path);
  own.Release();
  std::vector<std::string> names;
  for (errno = 0; const dirent* entry = readdir(directory); errno = 0) {
    const std::string name = entry->d_name;
    if (name != "." && name != ".." && name != "lost+found") names.push_back(name);
  }
  const int error = errno;
  closedir(directory);
  if (error != 0) return ErrnoStatus(error, "list " + path);
  std::ranges::sort(names);
  return names;
}

// Finds what `uid` does not own, a directory after its content. By descriptor, so that no name can be
// swapped.
struct ForeignFileWalk {
  uint32_t uid;
  std::function<Status(int fd, const std::string& path)> visit;
  dev_t device = 0;

  Status From(int fd, const std::string& path, int level = 0) {
    struct stat found{};
    if (fstat(fd, &found) != 0) return ErrnoStatus(errno, "stat " + path);
    if (level == 0) device = found.st_dev;
    if (level > kMaxLinksOrLevels) return {StatusCode::kLoop, path + " lies deeper than anything of Cairn's"};
    if (S_ISDIR(found.st_mode) && found.st_dev == device) {
      CAIRN_ASSIGN_OR_RETURN(const auto names, NamesAtDescriptor(fd, path));
      for (const std::string& name : names) {
        const UniqueFd child(openat(fd, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
        if (!child && errno != ENOENT) return ErrnoStatus(errno, "open " + path + "/" + name);
        if (child) CAIRN_RETURN_IF_ERROR(From(child.fd(), path + "/" + name, level + 1));
      }
    } else if (!S_ISREG(found.st_mode)) {
      return Status::Ok();
    } else if (found.st_uid != uid && found.st_nlink > 1) {
      return {StatusCode::kFailedPrecondition,
              path + " has another hard link; give it to the user cairn yourself if it belongs here"};
    }
    return found.st_uid == uid ? Status::Ok() : visit(fd, path);
  }
};

}  // namespace

Result<std::string> FindProgram(const std::string& name) {
  CAIRN_ASSIGN_OR_RETURN(const std::string own, BinaryDirectory());
  std::istringstream places((name.starts_with("cairn") ? own + ":" : "") + config::Environment("PATH") +
                            ":/usr/bin:/usr/sbin:/sbin");
  for (std::string place; std::getline(places, place, ':');) {
    std::string path = place + "/" + name;
    if (place.starts_with('/') && access(path.c_str(), X_OK) == 0) return path;
  }
  return Status(StatusCode::kNotFound, name + " is not installed");
}

Result<ProgramResult> RunProgram(const std::vector<std::string>& arguments, int64_t timeout_ms,
                                 const std::string& input, const ProgramWatch& watch) {
  std::string program = arguments.front();
  if (!program.starts_with('/')) {
    CAIRN_ASSIGN_OR_RETURN(program, FindProgram(program));
  }
  // Files, because a pipe would stay open in a daemon that the program starts.
  std::array<UniqueFd, 3> streams;
  for (UniqueFd& stream : streams) {
    stream = UniqueFd(memfd_create("stream", MFD_CLOEXEC));
    if (!stream) return ErrnoStatus(errno, "start " + program);
  }
  if (pwrite(streams[0].fd(), input.data(), input.size(), 0) != std::ssize(input))
    return ErrnoStatus(errno, "start " + program);
  std::vector<char*> words(arguments.size() + 1);
  std::ranges::transform(arguments, words.begin(),
                         [](const std::string& word) { return const_cast<char*>(word.c_str()); });
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  for (int number = 0; const UniqueFd& stream : streams)
    posix_spawn_file_actions_adddup2(&actions, stream.fd(), number++);
  pid_t pid = 0;
  const int error = posix_spawn(&pid, program.c_str(), &actions, nullptr, words.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return ErrnoStatus(error, "start " + program);
  const auto exit_code = AwaitProgramExit(pid, timeout_ms, streams[2].fd(), watch);
  if (!exit_code.ok()) return exit_code.status().WithContext(fmt::to_string(fmt::join(arguments, " ")));
  CAIRN_ASSIGN_OR_RETURN(const std::string output,
                         ReadFromStart(streams[1].fd(), "the output of " + program));
  CAIRN_ASSIGN_OR_RETURN(const std::string errors,
                         ReadFromStart(streams[2].fd(), "the output of " + program));
  return ProgramResult{*exit_code, std::string(TrimPadding(output)), std::string(TrimPadding(errors))};
}

Result<std::string> Systemctl(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), "systemctl");
  CAIRN_ASSIGN_OR_RETURN(ProgramResult result, RunProgram(arguments, kSystemctlTimeoutMs));
  if (result.exit_code == 0) return result.output;
  std::ranges::replace(result.errors, '\n', ' ');
  return Status(StatusCode::kIoError,
                fmt::format("`{}` failed: {}", fmt::join(arguments, " "), result.errors));
}

Result<std::string> UnitProperty(const std::string& unit, const std::string& property) {
  return Systemctl({"show", "--value", "-p", property, unit});
}

Result<bool> UnitIsEnabled(const std::string& unit) {
  // The property UnitFileState dates from systemd's last reload.
  CAIRN_ASSIGN_OR_RETURN(const ProgramResult asked,
                         RunProgram({"systemctl", "is-enabled", unit}, kSystemctlTimeoutMs));
  if (!asked.output.empty()) return asked.output == "enabled";
  // No such unit, or no answer.
  CAIRN_ASSIGN_OR_RETURN(const std::string state, UnitProperty(unit, "UnitFileState"));
  return state == "enabled";
}

Result<identity::FileOwner> ServiceUser() {
  const passwd* const entry = getpwnam("cairn");
  if (entry == nullptr) return Status(StatusCode::kNotFound, "there is no user cairn; install cairn-server");
  return identity::FileOwner{entry->pw_uid, entry->pw_gid};
}

Result<HeldDirectory> HeldDirectory::Open(const std::string& absolute_path) {
  std::filesystem::path reached = absolute_path;
  std::deque<std::filesystem::path> rest(reached.begin(), reached.end());
  UniqueFd directory;
  for (int links = 0; !rest.empty();) {
    const std::filesystem::path name = rest.front();
    rest.pop_front();
    if (name.empty() || name == ".") continue;
    if (UniqueFd next(openat(directory.fd(), name.c_str(), kHeldDirectoryFlags)); next) {
      directory = std::move(next);
      reached = name == ".." ? reached.parent_path() : reached / name;
      continue;
    }
    if ((errno != ENOTDIR && errno != ELOOP) || ++links > kMaxLinksOrLevels)
      return ErrnoStatus(errno, "open " + absolute_path);
    CAIRN_ASSIGN_OR_RETURN(const std::filesystem::path target,
                           TargetOfRootsLink(directory.fd(), reached / name));
    rest.insert(rest.begin(), target.begin(), target.end());
  }
  return HeldDirectory(std::move(directory), reached);
}

Result<std::vector<std::string>> HeldDirectory::Names() const { return NamesAtDescriptor(fd(), path_); }

Result<std::optional<std::string>> HeldDirectory::Read(const std::string& name) const {
  const std::string file = path_ + "/" + name;
  return ReadIfOpened(UniqueFd(openat(fd(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)),
                      file);
}

Result<bool> HeldDirectory::BelongsTo(identity::FileOwner owner) const {
  bool all = true;
  ForeignFileWalk walk{owner.uid, [&all](int, const std::string&) {
                         all = false;
                         return Status::Ok();
                       }};
  CAIRN_RETURN_IF_ERROR(walk.From(fd(), path_));
  return all;
}

Status HeldDirectory::GiveTo(identity::FileOwner owner) const {
  ForeignFileWalk walk{owner.uid, [owner](int file, const std::string& name) {
                         if (fchownat(file, "", owner.uid, owner.gid, AT_EMPTY_PATH) == 0)
                           return Status::Ok();
                         return ErrnoStatus(errno, "chown " + name);
                       }};
  CAIRN_RETURN_IF_ERROR(walk.From(fd(), path_));
  return syncfs(fd()) == 0 ? Status::Ok() : ErrnoStatus(errno, "sync " + path_);
}

Result<std::vector<std::string>> NamesInDirectory(const std::string& path) {
  const auto directory = HeldDirectory::Open(path);
  if (directory.code() == StatusCode::kNotFound) return std::vector<std::string>();
  CAIRN_RETURN_IF_ERROR(directory.status());
  return directory->Names();
}

Result<bool> PathExists(const std::string& path) {
  struct stat found{};
  if (lstat(path.c_str(), &found) == 0) return true;
  if (errno == ENOENT) return false;
  return ErrnoStatus(errno, "stat " + path);
}

bool PathIsWithin(const std::string& path, const std::string& directory) {
  return (path + "/").starts_with(directory + "/");
}

Result<std::optional<std::string>> ReadExactFile(const std::string& path) {
  return ReadIfOpened(UniqueFd(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC)), path);
}

Status RewriteFile(const std::string& path, const std::string& content) {
  std::error_code error;
  const std::filesystem::path target = std::filesystem::weakly_canonical(path, error);
  if (error) return ErrnoStatus(error.value(), "resolve " + path);
  struct stat old{};
  old.st_mode = 0644;
  old.st_uid = geteuid();
  old.st_gid = getegid();
  if (stat(target.c_str(), &old) != 0 && errno != ENOENT) return ErrnoStatus(errno, "stat " + path);
  CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(target.parent_path()));
  const auto prepare = [&](int fd) {
    for (const char* name : {"system.posix_acl_access", "security.selinux"}) {
      std::array<char, 4096> value{};
      const ssize_t size = getxattr(target.c_str(), name, value.data(), value.size());
      if (size > 0 && fsetxattr(fd, name, value.data(), static_cast<size_t>(size), 0) != 0 &&
          errno != ENOTSUP)
        return -1;
    }
    return fchown(fd, old.st_uid, old.st_gid) != 0 ? -1 : fchmod(fd, old.st_mode & ALLPERMS);
  };
  return ReplaceFile(target, content, {.prepare = prepare});
}

}  // namespace cairn::cli
