// The programs, files and directories of this machine, as root must treat them: the user cairn can plant
// links in its own directories, and a file that cannot be read is not an absent one.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/identity/store.h"
#include "common/net/unique_fd.h"
#include "common/status.h"

namespace cairn::cli {

struct ProgramResult {
  int exit_code = 0;
  std::string output;  // both without white space at the ends
  std::string errors;
};
struct ProgramWatch {
  int64_t interval_ms = 10'000;
  std::function<void(const std::string& errors, int64_t seconds)> report;  // with what it has printed so far
};
// Searches this program's directory, PATH and /sbin.
Result<std::string> FindProgram(const std::string& name);
Result<ProgramResult> RunProgram(const std::vector<std::string>& arguments, int64_t timeout_ms,
                                 const std::string& input = "", const ProgramWatch& watch = {});
// Its output, or an error if it fails.
Result<std::string> Systemctl(std::vector<std::string> arguments);
Result<std::string> UnitProperty(const std::string& unit, const std::string& property);
Result<bool> UnitIsEnabled(const std::string& unit);

Result<identity::FileOwner> ServiceUser();

// An open directory, which was reached through no symbolic links but root's.
class HeldDirectory {
 public:
  static Result<HeldDirectory> Open(const std::string& absolute_path);

  int fd() const { return fd_.fd(); }
  const std::string& path() const { return path_; }  // without links
  // Sorted, and without lost+found.
  Result<std::vector<std::string>> Names() const;
  // Reads a regular file, and follows no symbolic link.
  Result<std::optional<std::string>> Read(const std::string& name) const;

  // Applies to everything in the directory except links, lost+found and other file systems.
  Result<bool> BelongsTo(identity::FileOwner owner) const;
  Status GiveTo(identity::FileOwner owner) const;

 private:
  HeldDirectory(UniqueFd fd, std::string path) : fd_(std::move(fd)), path_(std::move(path)) {}

  UniqueFd fd_;
  std::string path_;
};

// None if the directory does not exist.
Result<std::vector<std::string>> NamesInDirectory(const std::string& path);
Result<bool> PathExists(const std::string& path);
bool PathIsWithin(const std::string& path, const std::string& directory);

// These two are for root's own directories, and follow links.
Result<std::optional<std::string>> ReadExactFile(const std::string& path);
// Keeps owner, mode, ACL and label. A new file is public.
Status RewriteFile(const std::string& path, const std::string& content);

}  // namespace cairn::cli
