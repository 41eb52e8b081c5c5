#include "cli/copy/exclude.h"

#include <fnmatch.h>

#include <algorithm>

#include "cli/files/glob.h"

namespace cairn::cli {
namespace {

bool MatchesExclude(std::string pattern, const std::string& path, client::FileType type) {
  if (pattern.ends_with('/') && type != client::FileType::kDirectory) return false;
  while (pattern.ends_with('/')) pattern.pop_back();
  if (pattern.starts_with("./")) pattern.erase(0, 1);
  const auto matches = [&](size_t at) { return MatchesPattern(pattern, path.substr(at), FNM_PATHNAME); };
  const size_t inside = path.find('/');
  if (pattern.starts_with('/')) return inside != std::string::npos && matches(inside);
  if (inside != 0 && matches(0)) return true;
  for (size_t slash = inside; slash != std::string::npos; slash = path.find('/', slash + 1)) {
    if (matches(slash + 1)) return true;
  }
  return false;
}

}  // namespace

bool IsExcluded(const std::vector<std::string>& patterns, const std::string& path, client::FileType type) {
  return std::ranges::any_of(patterns,
                             [&](const std::string& pattern) { return MatchesExclude(pattern, path, type); });
}

}  // namespace cairn::cli
