#include "client/files/credit_account.h"

#include <algorithm>

#include "common/checksum.h"

namespace cairn::client {
namespace {

constexpr size_t kMaxPaidRuns = 4096;

uint64_t BlockAfter(uint64_t end) { return end / kBlockBytes + (end % kBlockBytes == 0 ? 0 : 1); }

}  // namespace

uint64_t CreditAccount::Cost(uint64_t begin, uint64_t end) const {
  if (begin >= end) return 0;
  const uint64_t first = begin / kBlockBytes;
  const uint64_t after = BlockAfter(end);
  uint64_t blocks = after - first;
  for (auto run = paid_.upper_bound(first); run != paid_.end() && run->second < after; ++run)
    blocks -= std::min(after, run->first) - std::max(first, run->second);
  return blocks * kBlockBytes;
}

void CreditAccount::MarkPaid(uint64_t begin, uint64_t end) {
  if (begin >= end) return;
  if (paid_.size() >= kMaxPaidRuns) paid_.clear();
  uint64_t first = begin / kBlockBytes;
  uint64_t after = BlockAfter(end);
  for (auto run = paid_.lower_bound(first); run != paid_.end() && run->second <= after;
       run = paid_.erase(run)) {
    first = std::min(first, run->second);
    after = std::max(after, run->first);
  }
  paid_.emplace(after, first);
}

void CreditAccount::MarkUnpaid(uint64_t begin, uint64_t end) {
  if (begin >= end) return;
  if (paid_.size() >= kMaxPaidRuns) paid_.clear();
  const uint64_t first = begin / kBlockBytes;
  const uint64_t after = BlockAfter(end);
  for (auto run = paid_.upper_bound(first); run != paid_.end() && run->second < after;
       run = paid_.erase(run)) {
    if (run->second < first) paid_.emplace(first, run->second);
    if (run->first > after) {
      run->second = after;
      return;
    }
  }
}

}  // namespace cairn::client
