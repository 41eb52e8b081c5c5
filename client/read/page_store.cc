#include "client/read/page_store.h"

#include <algorithm>

namespace cairn::client {

void PageStore::Put(uint64_t owner, uint64_t offset, std::span<const std::byte> bytes) {
  const MutexLock lock(mu_);
  for (Key key{owner, offset / kPageBytes}; !bytes.empty(); ++key.second) {
    const auto page = bytes.first(std::min<size_t>(bytes.size(), kPageBytes));
    bytes = bytes.subspan(page.size());
    const auto [entry, fresh] = pages_.try_emplace(key);
    if (fresh) entry->second.use = uses_.insert(uses_.end(), key);
    entry->second.bytes.assign(page.begin(), page.end());
  }
  for (; pages_.size() > most_pages_; uses_.pop_front()) pages_.erase(uses_.front());
}

bool PageStore::Read(uint64_t owner, uint64_t offset, std::span<std::byte> out) {
  const MutexLock lock(mu_);
  while (!out.empty()) {
    const uint64_t within = offset % kPageBytes;
    const size_t length = std::min<uint64_t>(out.size(), kPageBytes - within);
    const auto entry = pages_.find({owner, offset / kPageBytes});
    if (entry == pages_.end() || entry->second.bytes.size() < within + length) return false;
    std::ranges::copy(std::span(entry->second.bytes).subspan(within, length), out.begin());
    uses_.splice(uses_.end(), uses_, entry->second.use);
    offset += length;
    out = out.subspan(length);
  }
  return true;
}

void PageStore::Erase(uint64_t owner, uint64_t offset, uint64_t end) {
  const MutexLock lock(mu_);
  auto entry = pages_.lower_bound({owner, offset / kPageBytes});
  while (entry != pages_.end() && entry->first.first == owner && entry->first.second * kPageBytes < end) {
    uses_.erase(entry->second.use);
    entry = pages_.erase(entry);
  }
}

}  // namespace cairn::client
