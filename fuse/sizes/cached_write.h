// The write that the kernel has copied into its pages and is waiting to have answered.
//
// If one of those pages is dropped and read again meanwhile, the written bytes must take the place of the
// padding. Dropping it once more would not do: a reader keeps it while waiting for the write's last page, and
// then uses the new size (filemap_get_pages).
//
// A recall can drop such a page because the kernel unlocks it before it sends the request
// (fuse_fill_write_pages). Until that request arrives, the mount cannot know the bytes.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

namespace cairn::fuse {

struct CachedWrite {
  uint64_t offset = 0;
  std::span<const std::byte> bytes;  // empty: no write is in progress
  bool restored = false;             // some are in pages that the kernel will not drop if the write fails

  // `pages` begins at `pages_offset`, and the file ends after `length` of its bytes. Returns the new length.
  size_t Restore(uint64_t pages_offset, std::span<std::byte> pages, size_t length) {
    const uint64_t begin = std::max(offset, pages_offset + length);
    const uint64_t end = std::min(offset + bytes.size(), pages_offset + pages.size());
    if (begin >= end) return length;
    std::ranges::fill(pages.subspan(length), std::byte{0});
    std::ranges::copy(bytes.subspan(begin - offset, end - begin),
                      pages.subspan(begin - pages_offset).begin());
    restored = true;
    return end - pages_offset;
  }
};

}  // namespace cairn::fuse
