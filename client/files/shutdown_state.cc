#include "client/files/shutdown_state.h"

#include <algorithm>

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr int64_t kAgainMs = 1'000;  // the servers did not answer a moment ago

}  // namespace

void ShutdownState::LimitWaits(int64_t give_up_ms) {
  if (give_up_ms > 0 && gave_up_before_) give_up_ms = std::min(give_up_ms, kAgainMs);
  give_up_ms_ = give_up_ms;
  if (give_up_ms > 0) {
    NoteProgress();
  } else {
    give_up_at_ = steady_clock::time_point::max();
  }
}

bool ShutdownState::EndLimit() {
  const bool gave_up = GaveUp();
  gave_up_before_ = gave_up;
  LimitWaits(0);
  return gave_up;
}

void ShutdownState::NoteProgress() {
  const int64_t give_up_ms = give_up_ms_;
  if (give_up_ms > 0) give_up_at_ = steady_clock::now() + milliseconds(give_up_ms);
}

bool ShutdownState::GaveUp() const { return give_up_ms_ > 0 && steady_clock::now() >= give_up_at_.load(); }

}  // namespace cairn::client
