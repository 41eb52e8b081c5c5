#include "cli/files/glob.h"

#include <algorithm>

namespace cairn::cli {
namespace {

constexpr char kWildcards[] = "*?[";
constexpr size_t kMaxGlobBytes = size_t{256} << 20;

struct GlobMatches {
  Status Add(std::string path) {
    bytes += sizeof(std::string) + path.size();
    if (bytes > kMaxGlobBytes) {
      return {StatusCode::kArgumentTooBig, "the pattern matches too many names; use `cairn find`"};
    }
    paths.push_back(std::move(path));
    return Status::Ok();
  }
  std::vector<std::string> paths;
  size_t bytes = 0;
};

// The directory's path ends in a slash. `last`: no slash follows the component.
Status MatchComponent(const ClusterPath& directory, const std::string& component, bool last,
                      GlobMatches& matches) {
  const auto literal =
      client::ResolvePath(*directory.client, directory.caller, directory.path + component, false);
  if (literal.ok()) return matches.Add(directory.path + component);
  if (literal.code() != StatusCode::kNotFound || component.find_first_of(kWildcards) == std::string::npos) {
    return literal.status();
  }
  CAIRN_ASSIGN_OR_RETURN(const client::Entry listed, directory.Resolve(true));
  const auto visit = [&](const client::DirectoryEntry& entry) {
    const bool fits =
        last || entry.type == client::FileType::kDirectory || entry.type == client::FileType::kSymlink;
    if (!fits || !MatchesPattern(component, entry.name, FNM_PERIOD)) return Status::Ok();
    return matches.Add(directory.path + entry.name);
  };
  return ForEachEntry(*directory.client, directory.caller, listed.attr.inode, visit, EntryDetail::kNames);
}

}  // namespace

Result<std::vector<std::string>> ExpandGlob(Sessions& sessions, const std::string& argument,
                                            bool plain_is_cluster) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseLocation(argument, plain_is_cluster));
  const std::string& pattern = location.path;
  if (!location.cluster || pattern.find_first_of(kWildcards) == std::string::npos) {
    return std::vector{argument};
  }
  CAIRN_ASSIGN_OR_RETURN(ClusterPath directory, OpenClusterPath(sessions, argument));
  std::vector<std::string> paths = {""};
  for (size_t slash = 0; slash < pattern.size();) {
    const size_t end = std::min(pattern.find('/', slash + 1), pattern.size());
    const std::string component = pattern.substr(slash + 1, end - slash - 1);
    GlobMatches matches;
    for (const std::string& path : paths) {
      if (Interrupted()) return Status(StatusCode::kInterrupted, "interrupted");
      directory.path = path + "/";
      const Status status = MatchComponent(directory, component, end == pattern.size(), matches);
      // Passing over any other error would make the list silently incomplete.
      if (!status.ok() && !LeadsNowhere(status.code())) return status.WithContext(pattern);
    }
    paths = std::move(matches.paths);
    slash = end;
  }
  if (paths.empty()) return std::vector{argument};
  std::ranges::sort(paths);
  for (std::string& path : paths) path.insert(0, argument, 0, argument.size() - pattern.size());
  return paths;
}

}  // namespace cairn::cli
