// Pages of files whose descriptors bypass the kernel's cache (paged_reader.h). The least recently used leave
// beyond the bound.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "common/mutex.h"

namespace cairn::client {

class PageStore {
 public:
  static constexpr uint64_t kPageBytes = 4096;

  explicit PageStore(uint64_t limit_bytes) : most_pages_(limit_bytes / kPageBytes) {}

  uint64_t NewOwner() { return ++owners_; }
  // `offset` is that of a page. The last page may be short.
  void Put(uint64_t owner, uint64_t offset, std::span<const std::byte> bytes);
  // False, with `out` filled in part, unless all its bytes are here.
  bool Read(uint64_t owner, uint64_t offset, std::span<std::byte> out);
  // All pages that overlap [offset, end).
  void Erase(uint64_t owner, uint64_t offset, uint64_t end);

 private:
  using Key = std::pair<uint64_t, uint64_t>;  // owner and page number
  struct Page {
    std::vector<std::byte> bytes;
    std::list<Key>::iterator use;
  };

  const uint64_t most_pages_;
  std::atomic<uint64_t> owners_{0};

  Mutex mu_;
  std::map<Key, Page> pages_ CAIRN_GUARDED_BY(mu_);
  std::list<Key> uses_ CAIRN_GUARDED_BY(mu_);  // the oldest first
};

}  // namespace cairn::client
