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
  EraseLocked(chunk);
  entries_.Put(chunk, {.offset = offset, .bytes = std::move(copy)});
  bytes_ += bytes.size() + kEntryBytes;
  while (bytes_ > limit_bytes_) EraseLocked(entries_.begin()->first);
}

void WrittenTails::Seal(ChunkId chunk, Stamp stamp) {
  std::lock_guard lock(mu_);
  if (Entry* entry = entries_.Peek(chunk)) entry->stamp = stamp;
}

void WrittenTails::Erase(ChunkId chunk) {
  std::lock_guard lock(mu_);
  EraseLocked(chunk);
}

bool WrittenTails::Read(ChunkId chunk, Stamp stamp, uint64_t offset, std::span<std::byte> out) {
  std::lock_guard lock(mu_);
  const Entry* entry = entries_.Peek(chunk);
  if (entry == nullptr || entry->stamp != stamp || offset < entry->offset) return false;
  entries_.Touch(chunk);
  const std::string& bytes = entry->bytes;
  const uint64_t from = offset - entry->offset;
  const size_t have = from < bytes.size() ? std::min<size_t>(out.size(), bytes.size() - from) : 0;
  if (have != 0) std::memcpy(out.data(), bytes.data() + from, have);
  std::fill(out.begin() + static_cast<ptrdiff_t>(have), out.end(), std::byte{0});
  return true;
}

size_t WrittenTails::bytes() const {
  std::lock_guard lock(mu_);
  return bytes_;
}

void WrittenTails::EraseLocked(ChunkId chunk) {
  const Entry* entry = entries_.Peek(chunk);
  if (entry == nullptr) return;
  bytes_ -= entry->bytes.size() + kEntryBytes;
  entries_.Erase(chunk);
}

}  // namespace cairn::client
