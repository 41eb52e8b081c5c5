#include "client/relay/fan_out_switch.h"

#include "common/clock.h"

namespace cairn::client {
namespace {

constexpr int64_t kSwitchPeriodNanos = 400 * kNanosPerMilli;
// A trial that fails loses two thirds of one period, about 3 % of this.
constexpr int64_t kFanOutTrialNanos = 10 * kNanosPerSecond;
// With fewer payloads between the servers on average, nothing queues there.
constexpr int64_t kQueuedPayloads = 2;
constexpr double kSustainedShare = 0.8;

}  // namespace

bool FanOutSwitch::FansOut(uint64_t bytes, int64_t now_ns) {
  if (now_ns - period_.since_ns >= kSwitchPeriodNanos) EndPeriod(now_ns);
  period_.bytes += bytes;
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
  if (fan_out_) {
    fan_out_ = now_ns < next_trial_ns_ && rate >= kSustainedShare * relayed_rate_;
  } else if (queued && now_ns >= next_trial_ns_) {
    fan_out_ = true;
    relayed_rate_ = rate;
    next_trial_ns_ = now_ns + kFanOutTrialNanos;
  }
  period_ = {.since_ns = now_ns};
}

}  // namespace cairn::client
