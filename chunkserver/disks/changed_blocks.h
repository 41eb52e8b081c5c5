// The blocks of a replica that a move between disks still has to copy.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

#include "common/checksum.h"

namespace cairn::chunkserver {

class ChangedBlocks {
 public:
  static constexpr uint64_t kToTheEnd = uint64_t{1} << 62;

  // The blocks that bytes [begin, end) touch.
  void Add(uint64_t begin, uint64_t end) {
    begin = begin / kBlockBytes * kBlockBytes;
    end = BlocksTouched(0, std::min(end, kToTheEnd)) * kBlockBytes;
    if (begin >= end) return;
    auto it = ranges_.upper_bound(begin);
    if (it != ranges_.begin() && std::prev(it)->second >= begin) --it;
    for (; it != ranges_.end() && it->first <= end; it = ranges_.erase(it)) {
      begin = std::min(begin, it->first);
      end = std::max(end, it->second);
    }
    ranges_[begin] = end;
  }
  uint64_t BytesBelow(uint64_t length) const {
    uint64_t bytes = 0;
    for (const auto& [begin, end] : ranges_) bytes += std::min(end, length) - std::min(begin, length);
    return bytes;
  }
  bool empty() const { return ranges_.empty(); }
  // Begin and end in bytes; disjoint.
  const std::map<uint64_t, uint64_t>& ranges() const { return ranges_; }

 private:
  std::map<uint64_t, uint64_t> ranges_;
};

}  // namespace cairn::chunkserver
