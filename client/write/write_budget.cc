#include "client/write/write_budget.h"

#include <algorithm>

namespace cairn::client {

Status WriteBudget::Acquire(uint64_t bytes, int64_t timeout_ms) {
  CAIRN_RETURN_IF_ERROR(monitor_.Unlocked([&] { return dirty_budget_.Acquire(bytes, timeout_ms); }));
  dirty_bytes_ += bytes;
  return Status::Ok();
}

void WriteBudget::Release(uint64_t bytes) {
  if (bytes == 0) return;
  dirty_bytes_ -= bytes;
  const uint64_t aside = std::min(bytes, aside_bytes_);
  aside_bytes_ -= aside;
  if (aside != 0) dirty_budget_.ReleaseAside(aside);
  if (aside != bytes) dirty_budget_.Release(bytes - aside);
}

void WriteBudget::SetAside() {
  if (dirty_budget_.SetAside(dirty_bytes_ - aside_bytes_)) aside_bytes_ = dirty_bytes_;
}

void WriteBudget::ConfirmThrough(MutationLog& log, uint64_t seq) {
  const uint64_t done = log.AdvanceDone(seq);
  in_flight_bytes_ -= done;
  retained_bytes_ += done;
  Release(done);
}

void WriteBudget::FreeThrough(MutationLog& log, uint64_t seq) {
  const uint64_t kept = log.done_bytes();
  log.Release(seq);
  retained_bytes_ -= kept - log.done_bytes();
}

void WriteBudget::FreeAll(ChunkState& chunk) {
  in_flight_bytes_ -= chunk.log.in_flight_bytes();
  retained_bytes_ -= chunk.log.done_bytes();
  Release(chunk.dirty.TruncateTo(0) + chunk.log.undone_bytes());
  chunk.log = MutationLog();
}

}  // namespace cairn::client
