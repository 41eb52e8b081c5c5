// The paths below one source directory that a copy is asked for: by --files-from, -R, or as operands.
//
// Thread-safety: constant after Sort.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

class PathList {
 public:
  // What comes with a directory.
  enum class Contents : uint8_t { kListed, kEntries, kEverything };

 private:
  struct Path {
    uint32_t offset = 0;  // in text_, where each of its names ends with a zero byte
    uint16_t length = 0;
    Contents contents = Contents::kListed;
    bool final_slash = false;
  };

 public:
  // A name with all that is listed below it. Valid while the list is neither changed nor moved.
  class Branch {
   public:
    bool empty() const { return paths_.empty(); }
    // It is listed itself, and does not only lead to others.
    bool named() const { return !empty() && paths_.front().length == length_; }
    Contents contents() const { return named() ? paths_.front().contents : Contents::kListed; }
    // A slash comes after it, so a symbolic link stands for its directory.
    bool followed() const {
      return !empty() && (paths_.back().length > length_ || paths_.front().final_slash);
    }
    Branch Child(std::string_view name) const;
    // The first child that sorts after `name`; empty at the end.
    std::string_view After(std::string_view name = {}) const;

   private:
    friend class PathList;
    std::string_view NextName(const Path& path) const;

    const char* text_ = nullptr;
    std::span<const Path> paths_;
    size_t length_ = 0;
  };

  // A final slash adds a directory's entries, and `recursive` all that is below it.
  Status Add(std::string_view path, bool recursive);
  void Sort();
  // Both of those, for each entry of a file.
  static Result<PathList> Parse(std::string_view text, char separator, bool recursive);

  Branch top() const;

 private:
  std::string text_;
  std::vector<Path> paths_;
};

}  // namespace cairn::cli
