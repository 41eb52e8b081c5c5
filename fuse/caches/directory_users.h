// The programs that work in a directory of this mount.
//
// Thread-safety: any thread.
#pragma once

#include <map>
#include <string>

#include "common/ids.h"
#include "common/mutex.h"

namespace cairn::fuse {

class DirectoryUsers {
 public:
  void Opened(InodeId directory);
  void Closed(InodeId directory);
  // Whether it is open, or the working directory of a process that /proc shows. `device` is the mount's.
  bool Any(InodeId directory, const std::string& device);

 private:
  Mutex mu_;
  std::map<InodeId, size_t> open_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
