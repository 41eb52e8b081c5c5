// Which paths an incremental copy covers: rsync's --include and --exclude, and its --files-from.
//
// Thread-safety: constant once built.
#pragma once

#include <bitset>
#include <map>
#include <string>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

inline constexpr size_t kLongestRsyncPath = 4096;

class PathFilter {
 public:
  // "+ " or "- " before the pattern overrides `include`, and "!" drops the rules so far.
  Status Add(std::string_view pattern, bool include);
  // One for each line that is neither empty nor a comment.
  Status AddLines(std::string_view text, bool include);
  // `path` starts at the top of the copy, without a slash. The first rule that matches decides.
  bool Excludes(std::string_view path, bool is_directory) const;

 private:
  struct Step {
    std::bitset<256> bytes;
    bool repeats = false;
  };
  struct Rule {
    bool Matches(std::string_view path) const;

    std::vector<Step> steps;
    bool include = false;
    bool anchored = false;
    bool only_directories = false;
    bool with_directory = false;  // "dir/***"
  };

  static Result<std::vector<Step>> StepsOf(std::string_view pattern);

  std::vector<Rule> rules_;
};

// Paths as a tree.
struct PathList {
  enum class Contents : uint8_t { kListed, kEntries, kEverything };

  // A final slash adds a directory's entries, and `recursive` all that is below it.
  static Result<PathList> Parse(std::string_view text, char separator, bool recursive);

  Contents contents = Contents::kListed;
  bool followed = false;  // a slash comes after it, so a symbolic link stands for its directory
  std::map<std::string, PathList> listed;
};

}  // namespace cairn::cli
