// What one client does, by file and user, in bounded memory. The busiest files keep their rows. The others
// are added up by user, and the less busy users together, so the total stays exact.
//
// Thread-safety: none.
#pragma once

#include <compare>
#include <cstdint>
#include <map>

namespace cairn {

// Amounts, or rates.
struct Use {
  void Add(const Use& other, double factor = 1);
  double bytes() const { return read_bytes + written_bytes; }
  // Roughly the work that it causes, as bytes.
  double weight() const { return bytes() + 16'384 * data_calls + 65'536 * requests; }

  double read_bytes = 0;
  double written_bytes = 0;
  double data_calls = 0;
  double requests = 0;  // to the master
};

class UseTable {
 public:
  static constexpr uint32_t kNoUser = UINT32_MAX;
  static constexpr size_t kKept = 16;
  static constexpr size_t kMostRows = 2 * kKept + 1;  // of Take

  struct Key {
    auto operator<=>(const Key&) const = default;

    uint64_t inode = 0;  // 0: none, or several
    uint32_t uid = kNoUser;
  };
  using Rows = std::map<Key, Use>;

  void Add(Key key, const Use& use);
  // Empties the table.
  Rows Take();

 private:
  void Shrink();

  Rows rows_;
};

}  // namespace cairn
