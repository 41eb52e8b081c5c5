// What the flags of `cairn cp` ask for.
//
// Thread-safety: values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace cairn::cli {

struct Preserve {
  bool mode = false;  // with ACLs
  bool owner = false;
  bool times = false;
  bool xattrs = false;
  bool links = false;
  bool acls = true;  // only with `mode`

  bool any_metadata() const { return mode || owner || times || xattrs; }
};
inline constexpr Preserve kPreserveAll{true, true, true, true, true};

enum class TargetKind : uint8_t {
  kEither,
  kDirectory,  // -t
  kName,       // -T
};

struct CopyOptions {
  bool recursive = false;  // also copies symbolic links and special files as such
  Preserve preserve = {};
  TargetKind target = TargetKind::kEither;
  bool no_clobber = false;
  bool update = false;
  bool force = false;
  bool resume = false;
  bool partial = false;     // as `resume`, but only for large files, and where it is possible
  bool whole_file = false;  // nothing that the destination has is used
  bool verbose = false;
  bool dry_run = false;
  bool verify = false;
  std::vector<std::string> excludes = {};
  uint64_t bytes_per_second = 0;  // 0: no limit
  int jobs = 4;
  int small_jobs = 32;  // at least `jobs`; small files mostly wait for round trips
};

}  // namespace cairn::cli
