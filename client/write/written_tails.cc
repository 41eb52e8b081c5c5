#include "client/write/written_tails.h"

#include <algorithm>
#include <cstring>

#include "common/check.h"

namespace cairn::client {
namespace {

// Of an entry beside its bytes.
constexpr size_t kEntryBytes = 160;

}  // namespace

void WrittenTails::Put(ChunkId chunk, uint64_t offset, std::span<const std::byte> bytes) {
  CAIRN_CHECK(bytes.size() < kPageBytes, "only the incomplete page is kept");
  std::string copy(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  std::lock_guard lock(mu_);
  if (const auto found = by_chunk_.find(chunk); found != by_chunk_.end()) EraseLocked(found->second);
  by_chunk_[chunk] = entries_.insert(entries_.end(), {.chunk = chunk, .offset = offset, .bytes = std::move(copy)});
  bytes_ += bytes.size() + kEntryBytes;
  while (bytes_ > limit_bytes_) EraseLocked(entries_.begin());
}

void WrittenTails::Seal(ChunkId chunk, Stamp stamp) {
  std::lock_guard lock(mu_);
  if (const auto found = by_chunk_.find(chunk); found != by_chunk_.end()) found->second->stamp = stamp;
}

void WrittenTails::Erase(ChunkId chunk) {
  std::lock_guard lock(mu_);
  if (const auto found = by_chunk_.find(chunk); found != by_chunk_.end()) EraseLocked(found->second);
}

bool WrittenTails::Read(ChunkId chunk, Stamp stamp, uint64_t offset, std::span<std::byte> out) {
  std::lock_guard lock(mu_);
  const auto found = by_chunk_.find(chunk);
  if (found == by_chunk_.end() || found->second->stamp != stamp || offset < found->second->offset) return false;
  entries_.splice(entries_.end(), entries_, found->second);
  const std::string& bytes = found->second->bytes;
  const uint64_t from = offset - found->second->offset;
  const size_t have = from < bytes.size() ? std::min<size_t>(out.size(), bytes.size() - from) : 0;
  if (have != 0) std::memcpy(out.data(), bytes.data() + from, have);
  std::fill(out.begin() + static_cast<ptrdiff_t>(have), out.end(), std::byte{0});
  return true;
}

size_t WrittenTails::bytes() const {
  std::lock_guard lock(mu_);
  return bytes_;
}

void WrittenTails::EraseLocked(Entries::iterator entry) {
  bytes_ -= entry->bytes.size() + kEntryBytes;
  by_chunk_.erase(entry->chunk);
  entries_.erase(entry);
}

}  // namespace cairn::client
