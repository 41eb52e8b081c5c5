#include "s3/load/transfer_buffer.h"

#include <algorithm>

namespace cairn::s3 {
namespace {

constexpr size_t kLargeBuffersPerTenant = 128;
constexpr size_t kBorrowersPerTenant = 8;
constexpr std::chrono::milliseconds kSlowPiece{500};
constexpr size_t kProbationBytes = 1 << 20;  // more than socket buffers take in one burst

}  // namespace

std::span<char> TransferBuffer::Next(uint64_t wanted_bytes) {
  const bool large = !slow() && wanted_bytes > kSmallTransferBytes &&
                     (large_ || share_.large_buffers < kLargeBuffersPerTenant);
  if (large && !large_) ++share_.large_buffers;
  if (large_ && !large) --share_.large_buffers;
  large_ = large;
  const size_t size = std::min<uint64_t>(wanted_bytes, large ? kTransferBytes : kSmallTransferBytes);
  if (size != bytes_.size()) bytes_ = std::vector<char>(size);
  return bytes_;
}

bool TransferBuffer::MayBorrow() const { return large_ && share_.large_buffers <= kBorrowersPerTenant; }

void TransferBuffer::NotePace(std::chrono::nanoseconds took) {
  probation_bytes_ =
      took > kSlowPiece ? kProbationBytes : probation_bytes_ - std::min(probation_bytes_, bytes_.size());
}

}  // namespace cairn::s3
