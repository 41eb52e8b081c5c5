#include "client/relay/fan_out_switch.h"

#include "common/clock.h"

namespace cairn::client {
namespace {

constexpr int64_t kSwitchPeriodNanos = 400 * kNanosPerMilli;
// A trial that fails loses two thirds of one period, about 3 % of this.
constexpr int64_t kFanOutTrialNanos = 10 * kNanosPerSecond;
constexpr int64_t kWritersPauseNanos = kNanosPerSecond;
// With fewer payloads between the servers on average, nothing queues there.
constexpr int64_t kQueuedPayloads = 2;
// Fan-out multiplies the client's traffic and its work for TLS, so an equal rate is not enough.
constexpr double kLeastGain = 1.25;
constexpr double kLeastFirstShare = 0.6;  // while the relays' queues drain

}  // namespace

bool FanOutSwitch::FansOut(uint64_t bytes, int64_t now_ns) {
  if (now_ns - period_.since_ns >= kSwitchPeriodNanos) EndPeriod(now_ns);
  period_.bytes += bytes;
  last_payload_ns_ = now_ns;
  return fan_out_;
}

void FanOutSwitch::OnRelayed(int64_t to_relay_ns, int64_t onward_ns) {
  period_.to_relay_ns += to_relay_ns;
  period_.onward_ns += onward_ns;
}

void FanOutSwitch::EndPeriod(int64_t now_ns) {
  const int64_t length_ns = now_ns - period_.since_ns;
  const double rate = static_cast<double>(period_.bytes) / static_cast<double>(length_ns);
  const bool queued =
      period_.onward_ns > kQueuedPayloads * length_ns && period_.onward_ns > period_.to_relay_ns;
  bool starts = period_.bytes == 0 || now_ns - last_payload_ns_ > kWritersPauseNanos;
  if (fan_out_) {
    fan_out_ =
        now_ns < next_trial_ns_ && rate >= (period_.first ? kLeastFirstShare : kLeastGain) * relayed_rate_;
  } else if (queued && !starts && !period_.first && now_ns >= next_trial_ns_) {
    fan_out_ = starts = true;
    relayed_rate_ = rate;
    next_trial_ns_ = now_ns + kFanOutTrialNanos;
  }
  period_ = {.since_ns = now_ns, .first = starts};
}

}  // namespace cairn::client
