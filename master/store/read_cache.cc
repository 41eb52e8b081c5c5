#include "master/store/read_cache.h"

#include <algorithm>
#include <cstring>
#include <functional>

namespace cairn::master {
namespace {

constexpr uint64_t kPositionMask = (uint64_t{1} << 48) - 1;
constexpr size_t kRingBytesPerBucket = 512;

struct EntryHead {
  uint8_t space;
  bool present;
  uint16_t key_bytes;
  uint16_t value_bytes;
};

uint64_t HashOf(uint8_t space, std::string_view key) { return std::hash<std::string_view>{}(key) + space * 0x9e3779b97f4a7c15ull; }

EntryHead HeadOf(const char* entry) {
  EntryHead head;
  std::memcpy(&head, entry, sizeof head);
  return head;
}

void WriteEntry(char* entry, uint8_t space, std::string_view key, std::optional<std::string_view> value) {
  const std::string_view bytes = value.value_or("");
  const EntryHead head{space, value.has_value(), static_cast<uint16_t>(key.size()), static_cast<uint16_t>(bytes.size())};
  std::memcpy(entry, &head, sizeof head);
  std::ranges::copy(bytes, std::ranges::copy(key, entry + sizeof head).out);
}

}  // namespace

ReadCache::ReadCache(size_t max_bytes)
    : ring_bytes_(max_bytes < 4 * kMaxEntryBytes ? 0 : max_bytes),
      ring_(std::make_unique_for_overwrite<char[]>(ring_bytes_)),
      buckets_(ring_bytes_ / kRingBytesPerBucket),
      written_(ring_bytes_) {}

ReadCache::Bucket& ReadCache::BucketOf(uint64_t hash) { return buckets_[(hash & kPositionMask) % buckets_.size()]; }

void ReadCache::Prefetch(uint8_t space, std::string_view key) {
  if (enabled()) __builtin_prefetch(&BucketOf(HashOf(space, key)));
}

ReadCache::Place ReadCache::PlaceOf(uint8_t space, std::string_view key) {
  const uint64_t hash = HashOf(space, key);
  const uint64_t tag = hash & ~kPositionMask;
  auto& slots = BucketOf(hash).slots;
  Slot* oldest = &slots.front();
  for (Slot& slot : slots) {
    if (slot != 0 && (slot & ~kPositionMask) == tag) return {&slot, tag, written_ - (slot & kPositionMask) <= ring_bytes_};
    if ((slot & kPositionMask) < (*oldest & kPositionMask)) oldest = &slot;
  }
  return {oldest, tag, false};
}

char* ReadCache::EntryOf(Slot slot) const { return ring_.get() + (slot & kPositionMask) % ring_bytes_; }

bool ReadCache::Find(uint8_t space, std::string_view key, std::optional<std::string>* value) {
  if (!enabled()) return false;
  const Place place = PlaceOf(space, key);
  if (!place.taken) return false;
  const char* const entry = EntryOf(*place.slot);
  const EntryHead head = HeadOf(entry);
  if (head.space != space || std::string_view(entry + sizeof head, head.key_bytes) != key) return false;
  if (head.present) {
    value->emplace(entry + sizeof head + head.key_bytes, head.value_bytes);
  } else {
    value->reset();
  }
  if (written_ - (*place.slot & kPositionMask) > ring_bytes_ / 2) Append(place, space, key, *value);
  return true;
}

void ReadCache::Keep(uint8_t space, std::string_view key, std::optional<std::string_view> value) {
  const size_t bytes = key.size() + value.value_or("").size();
  if (!enabled() || bytes > kMaxEntryBytes) return Forget(space, key);
  const Place place = PlaceOf(space, key);
  if (place.taken) {  // what changes with every command would otherwise drive out all the rest
    char* const entry = EntryOf(*place.slot);
    const EntryHead head = HeadOf(entry);
    if (bytes <= size_t{head.key_bytes} + head.value_bytes) return WriteEntry(entry, space, key, value);
  }
  Append(place, space, key, value);
}

void ReadCache::Forget(uint8_t space, std::string_view key) {
  if (!enabled()) return;
  if (const Place place = PlaceOf(space, key); place.taken) *place.slot = 0;
}

void ReadCache::Append(const Place& place, uint8_t space, std::string_view key, std::optional<std::string_view> value) {
  const size_t bytes = sizeof(EntryHead) + key.size() + value.value_or("").size();
  if (written_ + 2 * bytes > kPositionMask) {  // after years
    std::ranges::fill(buckets_, Bucket{});
    written_ = ring_bytes_;
  }
  if (const size_t room = ring_bytes_ - written_ % ring_bytes_; room < bytes) written_ += room;
  *place.slot = place.tag | written_;
  WriteEntry(EntryOf(*place.slot), space, key, value);
  written_ += bytes;
}

}  // namespace cairn::master
