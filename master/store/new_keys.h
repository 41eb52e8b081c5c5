// Which keys of a family have certainly never been committed, where they do not come in order but lie behind all that were there at the
// start: the names in directories that were made since. Each create looks for a name that is not there, which costs RocksDB a fifth of the
// time to the answer.
//
// A Bloom filter with all bits of a key in one word. When it is full it begins anew, behind the last key that it has seen.
// Thread-safety: one thread at a time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::master {

class NewKeys {
 public:
  // There is no key from `from` on. bytes: of memory, 8 at least; it holds half as many keys.
  NewKeys(std::string_view from, size_t bytes) : from_(from), words_(bytes / sizeof(uint64_t)) {}

  bool Never(std::string_view key) const {
    if (key < from_) return false;
    const Place place = PlaceOf(key);
    return (words_[place.word] & place.bits) != place.bits;
  }
  void Add(std::string_view key) {
    if (key < from_) return;
    if (key > last_) last_ = key;
    const Place place = PlaceOf(key);
    words_[place.word] |= place.bits;
    if (++added_ < words_.size() * kKeysPerWord) return;
    from_ = last_ + '\0';
    std::ranges::fill(words_, 0);
    added_ = 0;
  }

 private:
  static constexpr size_t kKeysPerWord = 4;  // with four bits each, one in 200 that never came is looked for all the same
  struct Place {
    size_t word;
    uint64_t bits;
  };
  Place PlaceOf(std::string_view key) const {
    uint64_t hash = std::hash<std::string_view>{}(key);
    uint64_t bits = 0;
    for (int i = 0; i < 4; ++i, hash /= 64) bits |= uint64_t{1} << hash % 64;
    return {hash % words_.size(), bits};
  }

  std::string from_;
  std::string last_;  // the highest that was added
  std::vector<uint64_t> words_;
  size_t added_ = 0;
};

}  // namespace cairn::master
