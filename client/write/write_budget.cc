#include "client/write/write_budget.h"

#include <algorithm>

namespace cairn::client {

SharedWindow::Share WriteBudget::share() const {
  if (shared_ == nullptr) return {options_.window_bytes, most_dirty_bytes(), kSlotBytes};
  SharedWindow::Share share = shared_->ShareOf(confirmed_, in_flight_bytes_ != 0, monitor_.Now());
  if (expedited_) {  // room for what is buffered, and for a write that the recall waits for
    share.window_bytes = std::max(share.window_bytes, 2 * kSlotBytes);
    share.dirty_bytes += kSlotBytes;
  }
  share.window_bytes = std::min(share.window_bytes, options_.window_bytes);
  return share;
}

Status WriteBudget::Acquire(uint64_t bytes, int64_t timeout_ms) {
  if (!dirty_budget_.TryAcquire(bytes))
    CAIRN_RETURN_IF_ERROR(monitor_.Unlocked([&] { return dirty_budget_.Acquire(bytes, timeout_ms); }));
  dirty_bytes_ += bytes;
  return Status::Ok();
}

void WriteBudget::Overdraw(uint64_t bytes) {
  dirty_budget_.Overdraw(bytes);
  dirty_bytes_ += bytes;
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

void WriteBudget::OnSubmitted(uint64_t bytes, uint64_t rated_bytes) {
  SetInFlight(in_flight_bytes_ + bytes);
  unrated_bytes_ += bytes - rated_bytes;
}

void WriteBudget::ConfirmThrough(ChunkState& chunk, uint64_t seq) {
  const uint64_t done = chunk.log.AdvanceDone(seq);
  chunks_.Update(chunk);
  if (done == 0) return;
  const uint64_t unrated = unrated_bytes_ == 0 ? 0 : unrated_bytes_ * done / in_flight_bytes_;
  unrated_bytes_ -= unrated;
  SetInFlight(in_flight_bytes_ - done);
  SetRetained(retained_bytes_ + done);
  Release(done);
  if (shared_ == nullptr) return;
  const int64_t now = monitor_.Now();
  confirmed_.Add(done - unrated, now);
  shared_->OnConfirmed(done - unrated, now);
}

void WriteBudget::FreeThrough(ChunkState& chunk, uint64_t seq) {
  const uint64_t kept = chunk.log.done_bytes();
  chunk.log.Release(seq);
  SetRetained(retained_bytes_ - (kept - chunk.log.done_bytes()));
  chunks_.Update(chunk);
}

void WriteBudget::FreeAll(ChunkState& chunk) {
  SetInFlight(in_flight_bytes_ - chunk.log.in_flight_bytes());
  SetRetained(retained_bytes_ - chunk.log.done_bytes());
  Release(chunk.dirty.TruncateTo(0) + chunk.log.undone_bytes());
  if (!chunk.log.empty()) chunk.log = MutationLog();
}

void WriteBudget::SetInFlight(uint64_t bytes) {
  if (shared_ != nullptr && (bytes == 0) != (in_flight_bytes_ == 0)) shared_->AddSenders(bytes == 0 ? -1 : 1);
  in_flight_bytes_ = bytes;
  unrated_bytes_ = std::min(unrated_bytes_, bytes);
}

void WriteBudget::SetRetained(uint64_t bytes) {
  if (shared_ != nullptr && bytes != retained_bytes_)
    shared_->AddRetained(static_cast<int64_t>(bytes) - static_cast<int64_t>(retained_bytes_));
  retained_bytes_ = bytes;
}

}  // namespace cairn::client
