// Which paths an incremental copy covers: rsync's --include, --exclude and --filter.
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
  // A rule of --filter, such as "P /archive/" or "exclude *.o".
  Status AddRule(std::string_view rule);
  // One for each line that is neither empty nor a comment.
  Status AddLines(std::string_view text, bool include);
  // `path` starts at the top of the copy, without a slash. The first rule that matches decides.
  bool Excludes(std::string_view path, bool is_directory) const;
  // Whether the destination keeps it, although the source lacks it.
  bool Protects(std::string_view path, bool is_directory, bool deletes_excluded) const;
  // The patterns that end in a space or tab, which is part of them.
  const std::vector<std::string>& padded() const { return padded_; }

 private:
  enum Kind : uint8_t { kInclude = 1, kExclude = 2, kProtect = 4 };
  struct Step {
    std::bitset<256> bytes;
    bool repeats = false;
  };
  struct Rule {
    bool Matches(std::string_view path) const;

    std::string head, tail;   // before the first wildcard, and after the last
    std::vector<Step> steps;  // none without wildcards
    Kind kind = kExclude;
    bool anchored = false;
    bool only_directories = false;
    bool with_directory = false;  // "dir/***"
  };

  static Result<std::vector<Step>> StepsOf(std::string_view pattern);
  Status AddPattern(std::string_view pattern, Kind kind);
  // Whether the first rule of these kinds that matches is no include.
  bool Matches(std::string_view path, bool is_directory, int kinds) const;

  std::vector<Rule> rules_;
  // Their numbers: by the last name, where that has no wildcard, and the rest.
  std::unordered_map<std::string, std::vector<size_t>> by_name_;
  std::vector<size_t> others_;
  std::vector<std::string> padded_;
};

}  // namespace cairn::cli
