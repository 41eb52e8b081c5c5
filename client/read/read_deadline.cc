#include "client/read/read_deadline.h"

#include <algorithm>
#include <utility>

#include "client/interrupt.h"

namespace cairn::client {
namespace {

constexpr int64_t kUnwatchedNanos = 250 * kNanosPerMilli;
constexpr int64_t kLastAttemptNanos = 500 * kNanosPerMilli;
// The kernel of a frozen server still acknowledges the request itself, within this time.
constexpr int64_t kRequestAckNanos = 500 * kNanosPerMilli;
// Each retry costs the master a layout, so they thin out as an outage goes on.
constexpr int64_t kFirstReadRetryNanos = 100 * kNanosPerMilli;
constexpr int64_t kLastReadRetryNanos = kNanosPerSecond;
constexpr int64_t kWaitedPerPause = 10;

}  // namespace

bool ReadDeadline::IsRefusal(StatusCode code) {
  switch (code) {
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
    case StatusCode::kResourceExhausted:
    case StatusCode::kNoQuorum:
    case StatusCode::kWrongCluster:  // another server has taken its address
      return false;
    default:
      return true;
  }
}

ReadDeadline::ReadDeadline(int64_t timeout_ms, int64_t now_ns)
    : limit_ns_(TimeLeftMs(timeout_ms) * kNanosPerMilli), since_ns_(now_ns), polled_ns_(now_ns) {}

void ReadDeadline::OnProgress(int64_t asked_ns, int64_t progress_ns) {
  if (progress_ns - asked_ns >= std::min(kRequestAckNanos, limit_ns_ / 2))
    since_ns_ = std::max(since_ns_, progress_ns);
}

bool ReadDeadline::ExpiredInLine(int64_t now_ns, int64_t delivered_ns) {
  if (delivered_ns > line_moved_ns_) {
    since_ns_ = std::min(now_ns, since_ns_ + delivered_ns - std::exchange(line_moved_ns_, delivered_ns));
  }
  attempt_ns_ = 0;
  const bool expired = Expired(now_ns);
  attempt_ns_ = now_ns;
  return expired;
}

bool ReadDeadline::Expired(int64_t now_ns) {
  const int64_t gap_ns = now_ns - std::exchange(polled_ns_, now_ns);
  if (gap_ns >= kUnwatchedNanos) since_ns_ = std::min(now_ns, since_ns_ + gap_ns);
  // The last attempt gets time to be answered, or a timeout would hide the real reason.
  return now_ns - since_ns_ >= limit_ns_ && now_ns - attempt_ns_ >= kLastAttemptNanos;
}

std::optional<int64_t> ReadDeadline::NextAttempt(StatusCode code, int64_t now_ns) {
  int64_t end_ns = since_ns_ + limit_ns_;
  const bool refused = std::exchange(refused_, false) || IsRefusal(code);
  if (refused) {
    refused_since_ns_ = refused_since_ns_.value_or(now_ns);
    end_ns = std::min(end_ns, *refused_since_ns_ + kRefusalNanos);
  } else {
    refused_since_ns_.reset();
  }
  const int64_t waited_ns = now_ns - since_ns_;
  if (now_ns >= end_ns) {
    ChargeFailedWait(waited_ns / kNanosPerMilli);
    return std::nullopt;
  }
  attempt_ns_ = polled_ns_ = std::min(
      end_ns, now_ns + std::clamp(waited_ns / kWaitedPerPause, kFirstReadRetryNanos, kLastReadRetryNanos));
  // The chunk has probably moved.
  if (!retried_ && code != StatusCode::kResourceExhausted) attempt_ns_ = polled_ns_ = now_ns;
  line_moved_ns_ = polled_ns_;
  retried_ = true;
  return polled_ns_;
}

}  // namespace cairn::client
