#include "client/files/file_lease.h"

#include "common/check.h"

namespace cairn::client {

bool FileLease::TryEnter() {
  if (ending()) return false;
  EnterWithGrant();
  return true;
}

void FileLease::EnterWithGrant() {
  ++users_;
  ++entered_;
}

void FileLease::Leave() {
  CAIRN_CHECK(users_ > 0);
  --users_;
}

std::optional<FileLease::Reason> FileLease::OutdatedBy(const HeldLease& granted) const {
  if (held_.kind == LeaseKind::kNone || held_ == granted) return std::nullopt;
  if (held_.tenure != granted.tenure) return Reason::kLost;
  return writing() ? std::optional(Reason::kRenewed) : std::nullopt;  // a reader has nothing to lose
}

void FileLease::Attach(const HeldLease& granted) {
  CAIRN_CHECK(!returning() && !OutdatedBy(granted));
  held_ = granted;
  if (!ending()) state_ = OpenState();
}

bool FileLease::TryDrain() {
  if (ending() || returning()) return false;
  state_ = State::kDraining;
  return true;
}

bool FileLease::TryClose() {
  CAIRN_CHECK(state_ == State::kDraining);
  if (users_ > 0) return false;
  state_ = State::kClosed;
  return true;
}

void FileLease::End(Reason reason) {
  const bool outdated = reason == Reason::kLost || reason == Reason::kRenewed;
  CAIRN_CHECK(state_ == State::kClosed || (outdated && may_attach()));
  held_ = {};
  if (!ending()) state_ = State::kNone;
  if (reason == Reason::kRecalled) state_ = State::kReturning;
}

void FileLease::Reopen() {
  CAIRN_CHECK(ending());
  state_ = OpenState();
}

void FileLease::OnAnswered() {
  CAIRN_CHECK(returning());
  state_ = State::kNone;
}

FileLease::State FileLease::OpenState() const {
  if (held_.kind == LeaseKind::kNone) return State::kNone;
  return writing() ? State::kWrite : State::kRead;
}

}  // namespace cairn::client
