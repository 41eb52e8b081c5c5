#include "common/wrong_owner.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "common/shortage.h"

namespace cairn {
namespace {

std::string PathAsShellWord(const std::string& path) {
  std::string word = "'";
  for (const char c : path) word += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return word + "'";
}

// Returns the message without the command that ends it.
std::string DeniedByOwner(const std::filesystem::path& path, int wanted) {
  struct stat found{};
  if (stat(path.c_str(), &found) != 0 || found.st_uid == geteuid()) return {};
  if (access(path.c_str(), wanted) == 0 || errno != EACCES) return {};
  return fmt::format("{} belongs to uid {}, but this program runs as uid {}; as root, run: ", path.string(),
                     found.st_uid, geteuid());
}

std::string ChownCommand(const std::filesystem::path& path) {
  std::error_code error;
  const auto real = std::filesystem::canonical(path, error);  // chown -R follows no link
  return fmt::format("chown -R {}:{} {}", geteuid(), getegid(), PathAsShellWord(error ? path : real));
}

}  // namespace

bool IsPermissionError(const Status& status) {
  return status.code() == StatusCode::kAccessDenied || status.code() == StatusCode::kNotPermitted ||
         NamesErrno(status.message(), EACCES);
}

std::string ExplainWrongOwner(const std::string& path) {
  std::error_code error;
  const auto top = (std::filesystem::absolute(path, error) / "").lexically_normal().parent_path();
  std::filesystem::path above;
  for (const auto& name : top.parent_path()) {
    above /= name;
    if (const std::string why = DeniedByOwner(above, X_OK); !why.empty()) {
      const bool packaged = above == "/srv/cairn" || above == "/var/lib/cairn";
      return why + (packaged ? ChownCommand(above) : "chmod o+x " + PathAsShellWord(above));
    }
  }
  if (!std::filesystem::exists(top, error)) {
    const std::string why = DeniedByOwner(above, W_OK);
    if (why.empty()) return {};
    return fmt::format("{}install -d -o {} -g {} {}", why, geteuid(), getegid(), PathAsShellWord(top));
  }
  std::string why = DeniedByOwner(top, std::filesystem::is_directory(top, error) ? R_OK | W_OK : R_OK);
  const auto options = std::filesystem::directory_options::skip_permission_denied;
  for (std::filesystem::recursive_directory_iterator it(top, options, error), end;
       why.empty() && !error && it != end; it.increment(error)) {
    if (it->path().filename() != "lost+found") why = DeniedByOwner(it->path(), R_OK | W_OK);
  }
  return why.empty() ? why : why + ChownCommand(top);
}

}  // namespace cairn
