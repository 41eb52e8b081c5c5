// Which paths an incremental copy covers: rsync's --include and --exclude.
//
// Thread-safety: constant once built.
#pragma once

#include <bitset>
#include <functional>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

inline constexpr size_t kLongestRsyncPath = 4096;

// Takes the separator off too.
std::string_view TakeUntil(std::string_view* text, char separator);
// The entries of a list, without empty ones and comments. An error names the line.
Status ForEachListed(std::string_view text, char separator,
                     const std::function<Status(std::string_view)>& take);

class PathFilter {
 public:
  // "+ " or "- " before the pattern overrides `include`, and "!" drops the rules so far.
  Status Add(std::string_view pattern, bool include);
  // One for each line that is neither empty nor a comment.
  Status AddLines(std::string_view text, bool include);
  // `path` starts at the top of the copy, without a slash. The first rule that matches decides.
  bool Excludes(std::string_view path, bool is_directory) const;
  // The patterns that end in a space or tab, which is part of them.
  const std::vector<std::string>& padded() const { return padded_; }

 private:
  struct Step {
    std::bitset<256> bytes;
    bool repeats = false;
  };
  struct Rule {
    bool Matches(std::string_view path) const;

    std::string head, tail;   // before the first wildcard, and after the last
    std::vector<Step> steps;  // none without wildcards
    bool include = false;
    bool anchored = false;
    bool only_directories = false;
    bool with_directory = false;  // "dir/***"
  };

  static Result<std::vector<Step>> StepsOf(std::string_view pattern);

  std::vector<Rule> rules_;
  // Their numbers: by the last name, where that has no wildcard, and the rest.
  std::unordered_map<std::string, std::vector<size_t>> by_name_;
  std::vector<size_t> others_;
  std::vector<std::string> padded_;
};

}  // namespace cairn::cli
