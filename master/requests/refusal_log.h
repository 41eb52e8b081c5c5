// The last refusal of each inode, for a bounded number of inodes. A program only sees an errno; its user
// finds the reason in the virtual attribute user.cairn.error.
//
// Thread-safety: core thread only.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <unordered_map>

#include "common/ids.h"
#include "common/status.h"

namespace cairn::master {

class RefusalLog {
 public:
  void RememberRefusal(InodeId inode, const Status& status);
  std::optional<std::string> RefusalOf(InodeId inode) const;

 private:
  std::unordered_map<InodeId, std::string> refusals_;
  std::deque<InodeId> refusal_order_;
};

}  // namespace cairn::master
