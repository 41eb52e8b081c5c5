// Values read from the store, and that there is none, for the transaction through which everything is
// committed (MetaTxn): a read of RocksDB costs a few microseconds, and a command reads the same few keys when
// it is previewed and when it is applied.
//
// Entries are written one after the other into a ring and overwritten when it comes round; one that is asked for in the older half is written
// anew. Nothing is allocated for them, and a key that is not known costs one line of the processor's cache.
//
// Thread-safety: one thread at a time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::master {

class ReadCache {
 public:
  // Key and value together; a larger entry is not kept.
  static constexpr size_t kMaxEntryBytes = 2048;

  // Of the ring; the table of where things are takes an eighth as much again. Too few for some entries: nothing is kept.
  explicit ReadCache(size_t max_bytes);

  size_t bytes() const { return ring_bytes_; }
  bool enabled() const { return ring_bytes_ != 0; }
  // The same key means different things in different `space`s. False: not known; otherwise `value` is what was kept.
  bool Find(uint8_t space, std::string_view key, std::optional<std::string>* value);
  void Keep(uint8_t space, std::string_view key, std::optional<std::string_view> value);
  void Forget(uint8_t space, std::string_view key);
  // Says that the key comes soon: the processor fetches the lines of several in the time of one.
  void Prefetch(uint8_t space, std::string_view key);

 private:
  // Bits of the hash above, the count of bytes written before the entry below; 0: free. Keys with the same bucket and bits displace each other.
  using Slot = uint64_t;
  struct alignas(64) Bucket {
    std::array<Slot, 8> slots{};
  };
  struct Place {
    Slot* slot;    // with the key's bits, or else the one to be given up
    uint64_t tag;  // those bits
    bool taken;    // it has them, and its entry is not overwritten
  };
  Bucket& BucketOf(uint64_t hash);
  Place PlaceOf(uint8_t space, std::string_view key);
  char* EntryOf(Slot slot) const;
  void Append(const Place& place, uint8_t space, std::string_view key, std::optional<std::string_view> value);

  const size_t ring_bytes_;
  const std::unique_ptr<char[]> ring_;
  std::vector<Bucket> buckets_;
  uint64_t written_;  // bytes, counted from the ring's size on
};

}  // namespace cairn::master
