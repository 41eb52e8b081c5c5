// The ranges of one file where the kernel's pages may hold padding instead of data: zeros behind what was
// then the end of the file. Padding is harmless until the kernel's size grows past its start.
//
//   const auto range = padded.Below(new_size);   // then drop those pages, without a lock
//   padded.Dropped(*range, new_size);            // keeps what was added meanwhile
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace cairn::fuse {

class PaddedPages {
 public:
  struct Range {
    uint64_t begin = 0;
    uint64_t end = 0;
    uint64_t serial = 0;
  };

  void Add(uint64_t begin, uint64_t end) {
    if (ranges_.size() >= kMostRanges) {
      ++serial_;
      ranges_ = {Below(UINT64_MAX).value_or(Range{})};
    }
    ranges_.push_back({begin, end, ++serial_});
  }

  // One range that covers all padding that starts below `size`.
  std::optional<Range> Below(uint64_t size) const {
    Range all{UINT64_MAX, 0, serial_};
    for (const Range& range : ranges_) {
      if (range.begin >= size) continue;
      all.begin = std::min(all.begin, range.begin);
      all.end = std::max(all.end, range.end);
    }
    return all.begin < all.end ? std::optional(all) : std::nullopt;
  }

  // Padding from `size` on stays on record, because its readers were not waited for.
  void Dropped(const Range& dropped, uint64_t size) {
    std::erase_if(ranges_,
                  [&](const Range& range) { return range.serial <= dropped.serial && range.begin < size; });
  }

 private:
  static constexpr size_t kMostRanges = 16;

  std::vector<Range> ranges_;
  uint64_t serial_ = 0;
};

}  // namespace cairn::fuse
