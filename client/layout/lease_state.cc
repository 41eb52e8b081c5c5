#include "client/layout/lease_state.h"

namespace cairn::client {

void LeaseState::AttachWrite(Epoch epoch) {
  mode_ = Mode::kWrite;
  epoch_ = epoch;
}

void LeaseState::Detach() {
  mode_ = Mode::kDetached;
  epoch_ = {};
  lost_ = Status::Ok();
  closing_ = false;
  ++attachment_;
}

void LeaseState::Lose(const Status& why) {
  if (lost_.ok()) lost_ = Status(StatusCode::kLeaseLost, why.message());
  monitor_.NotifyAll();
}

Status LeaseState::CheckReadable() const {
  if (monitor_.shut_down()) return ShuttingDown();
  if (mode_ == Mode::kDetached) return Status(StatusCode::kLeaseLost, "no lease is held");
  if (!lost_.ok()) return lost_;
  return Status::Ok();
}

Status LeaseState::CheckWritable() const {
  if (monitor_.shut_down()) return ShuttingDown();
  if (mode_ != Mode::kWrite) return Status(StatusCode::kLeaseLost, "the write lease is not held");
  if (!lost_.ok()) return lost_;
  if (closing_) return Status(StatusCode::kLeaseLost, "the write lease is being given back");
  return Status::Ok();
}

bool LeaseState::PauseUntil(int64_t until) const {
  const uint64_t attachment = attachment_;
  while (monitor_.Now() < until && !monitor_.shut_down() && lost_.ok() && attachment == attachment_) {
    if (monitor_.Wait(until)) return true;
  }
  return false;
}

}  // namespace cairn::client
