// What a file below a quota may still allocate under its write lease, and which of its blocks are paid for.
// It may take an allocated block for a hole, which only spends credit sooner, but never the reverse.
//
// Thread-safety: none; guarded by its file's mutex.
#pragma once

#include <cstdint>
#include <map>

namespace cairn::client {

class CreditAccount {
 public:
  // The bytes that a write to [begin, end) may allocate.
  uint64_t Cost(uint64_t begin, uint64_t end) const;
  // Both apply to every block that the range touches.
  void MarkPaid(uint64_t begin, uint64_t end);
  void MarkUnpaid(uint64_t begin, uint64_t end);

  uint64_t lease = 0;
  uint64_t granted_bytes = 0;
  uint64_t spent_bytes = 0;
  bool refused = false;  // the last request for credit was

 private:
  std::map<uint64_t, uint64_t> paid_;  // the end of each run of blocks -> its first block
};

}  // namespace cairn::client
