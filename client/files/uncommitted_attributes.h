// The changes of one file that would be lost with its write lease although all its bytes are safe: growth by
// a hole, and a mode or times that were set locally. A size or mtime that follows from written bytes is not
// among them, because the master's recovery finds those.
//
// Thread-safety: none; guarded by OpenFile::mu.
#pragma once

#include <cstdint>
#include <optional>

#include "client/types.h"

namespace cairn::client {

class UncommittedAttributes {
 public:
  // The size changed without a write. Shrinking is logged at the master first.
  void OnResized(uint64_t before, uint64_t after) {
    if (after == before) return;
    hole_end_ = after > before ? after : 0;
    returned_after_.reset();
  }
  void OnWritten(uint64_t end) {
    if (end >= hole_end_) hole_end_ = 0;
  }
  // Each such change has a later ctime than the one before.
  void OnSet(TimeSpec ctime) {
    set_at_ = ctime;
    returned_after_.reset();
  }
  // The master applied a commit with these values; zero where it had none.
  void OnCommitted(uint64_t size, TimeSpec ctime) {
    OnWritten(size);
    if (set_at_ && ctime >= *set_at_) set_at_.reset();
  }

  // They are part of the message that returns the lease.
  void OnReturning() { returned_after_ = UINT64_MAX; }
  // That message has no reply, but has arrived once a renewal after number `renewal` is answered.
  void OnReturnSent(uint64_t renewal) {
    if (returned_after_ == UINT64_MAX) returned_after_ = renewal;
  }
  bool ends_in_hole() const { return hole_end_ != 0 && !returned(); }
  bool returned() const { return returned_after_.has_value(); }

  bool AtRisk(uint64_t answered_renewal) const {
    return (hole_end_ != 0 || set_at_) && answered_renewal <= returned_after_.value_or(UINT64_MAX);
  }

 private:
  uint64_t hole_end_ = 0;
  std::optional<TimeSpec> set_at_;
  std::optional<uint64_t> returned_after_;
};

}  // namespace cairn::client
