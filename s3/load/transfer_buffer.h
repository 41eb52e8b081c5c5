// The memory of one transfer: large while its client is fast and its tenant has few such, otherwise small.
//
// Thread-safety: one thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <vector>

#include "s3/load/share.h"

namespace cairn::s3 {

inline constexpr size_t kTransferBytes = 256 << 10;
inline constexpr size_t kSmallTransferBytes = 32 << 10;

class TransferBuffer {
 public:
  explicit TransferBuffer(Share* share) : share_(*share) {}
  ~TransferBuffer() { share_.large_buffers -= large_ ? 1 : 0; }
  TransferBuffer(const TransferBuffer&) = delete;
  TransferBuffer& operator=(const TransferBuffer&) = delete;

  // Room for the next piece, of at most `wanted_bytes`. The last one's is gone.
  std::span<char> Next(uint64_t wanted_bytes);
  // Runs the exchange of a piece with the client, and notes its pace.
  template <typename Transfer>
  auto Timed(const Transfer& transfer) {
    const auto began = std::chrono::steady_clock::now();
    auto outcome = transfer();
    NotePace(std::chrono::steady_clock::now() - began);
    return outcome;
  }
  bool slow() const { return probation_bytes_ > 0; }
  // Whether the piece may stay in the client's receive buffers. A reader that stalls keeps up to 2 MiB of
  // them.
  bool MayBorrow() const;

 private:
  void NotePace(std::chrono::nanoseconds took);

  Share& share_;
  std::vector<char> bytes_;
  bool large_ = false;
  size_t probation_bytes_ = 0;  // that must pass quickly before it counts as fast again
};

}  // namespace cairn::s3
