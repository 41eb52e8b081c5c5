// What the flags of `cairn cp` ask for.
//
// Thread-safety: values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace cairn::cli {

enum class Preserve : uint8_t {
  kNothing,
  kAttributes,  // -p: mode, ACLs, owner and times
  kAll,         // -a: also hard links and extended attributes
};

struct CopyOptions {
  bool recursive = false;  // also copies symbolic links and special files as such
  Preserve preserve = Preserve::kNothing;
  bool no_clobber = false;
  bool update = false;
  bool force = false;
  bool resume = false;
  bool verbose = false;
  bool dry_run = false;
  std::vector<std::string> excludes = {};
  uint64_t bytes_per_second = 0;  // 0: no limit
  int jobs = 4;
};

}  // namespace cairn::cli
