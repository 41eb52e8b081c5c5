// The life of one open file's lease: which lease its data is attached to, who works under it, and how it
// ends. The LeaseCache records what the master has granted; this class alone decides what operations may use.
// docs/design/leases.md shows the states.
//
//   an operation:  TryEnter, or EnterWithGrant -> Attach, once may_attach -> Leave
//   an end:        TryDrain -> TryClose -> End -> Reopen; after a recall, OnAnswered instead of Reopen
//
// It never waits and does no I/O. A method that returns false is called again after the next change.
//
// Thread-safety: none; guarded by OpenFile::mu.
#pragma once

#include <cstdint>
#include <optional>

#include "client/cache/held_lease.h"

namespace cairn::client {

class FileLease {
 public:
  enum class State : uint8_t {
    kNone,
    kRead,
    kWrite,
    kDraining,   // an end waits for the operations inside; new ones wait outside
    kClosed,     // the end has the data to itself, and may flush and seal it
    kReturning,  // the data has left a recalled lease, and the answer to the master is not sent yet
  };
  enum class Reason : uint8_t {
    kRecalled,
    kLowered,  // given back unasked
    kLost,     // revoked, or gone with the session
    kRemoved,  // the file was deleted
    kRenewed,  // the next lease follows without a gap
  };

  State state() const { return state_; }
  const HeldLease& held() const { return held_; }
  bool writing() const { return held_.kind == LeaseKind::kWrite; }
  bool ending() const { return state_ == State::kDraining || state_ == State::kClosed; }
  bool returning() const { return state_ == State::kReturning; }
  int users() const { return users_; }
  // Operations that ever entered.
  uint64_t entered() const { return entered_; }

  [[nodiscard]] bool TryEnter();
  // In any state, so that a recall which follows the grant lets the operation use it once.
  void EnterWithGrant();
  void Leave();

  // Whether an operation that has entered may attach a lease, and work.
  bool may_attach() const { return state_ != State::kClosed && !returning(); }
  // Why the held lease has to end, now that the session has `granted`; nullopt if it need not.
  std::optional<Reason> OutdatedBy(const HeldLease& granted) const;
  // Precondition: not OutdatedBy(granted).
  void Attach(const HeldLease& granted);

  // False during another end.
  [[nodiscard]] bool TryDrain();
  // False while operations are inside.
  [[nodiscard]] bool TryClose();
  // Requires kClosed, except for a reason that OutdatedBy gave: the master does not wait for such a lease.
  void End(Reason reason);
  // Also cancels an end.
  void Reopen();
  void OnAnswered();

 private:
  State OpenState() const;

  State state_ = State::kNone;
  HeldLease held_;
  int users_ = 0;
  uint64_t entered_ = 0;
};

}  // namespace cairn::client
