#include "client/relay/stall_detector.h"

#include <algorithm>
#include <utility>

#include "common/backoff.h"
#include "common/clock.h"

namespace cairn::client {
namespace {

constexpr int64_t kMinRelayPatienceNanos = 200 * kNanosPerMilli;
// Below the time after which a writer drops members that do not answer.
constexpr int64_t kMaxRelayPatienceNanos = 1600 * kNanosPerMilli;
constexpr int64_t kPatienceHalfLifeNanos = 30 * kNanosPerSecond;
constexpr int64_t kProbeAgainNanos = 250 * kNanosPerMilli;

}  // namespace

StallDetector::Verdict StallDetector::Check(Wait& wait, int64_t progress_ns, int64_t now_ns) {
  const int64_t patience_ns = PatienceNanos(now_ns);
  const int64_t suspect_ns = progress_ns + patience_ns / 2;
  if (now_ns < suspect_ns) return Verdict::kWait;
  if (servers_[wait.target].answered_probe_ns < suspect_ns) return Verdict::kProbe;
  if (wait.reachable_ns < suspect_ns) wait.reachable_ns = now_ns;
  // The payload may have left the queue just ahead of the probe.
  const int64_t stalled_ns = std::max(progress_ns + patience_ns, wait.reachable_ns + patience_ns / 4);
  return now_ns < stalled_ns ? Verdict::kWait : Verdict::kStalled;
}

bool StallDetector::StartProbe(ServerId server, int64_t now_ns) {
  Server& state = servers_[server];
  if (now_ns < state.next_probe_ns) return false;
  state.next_probe_ns = INT64_MAX;
  state.probed_ns = now_ns;
  return true;
}

void StallDetector::OnProbeAnswered(ServerId server) {
  Server& state = servers_[server];
  state.next_probe_ns = 0;
  state.answered_probe_ns = state.probed_ns;
}

void StallDetector::OnProbeFailed(ServerId server, int64_t now_ns) {
  servers_[server].next_probe_ns = now_ns + kProbeAgainNanos;
}

void StallDetector::OnHeard(ServerId server, int64_t now_ns) {
  const int64_t given_up_ns = std::exchange(servers_[server].given_up_ns, 0);
  if (given_up_ns == 0 || now_ns - given_up_ns > kMaxRelayPatienceNanos) return;
  raised_patience_ns_ = Backoff{kMinRelayPatienceNanos, kMaxRelayPatienceNanos}.Next(PatienceNanos(now_ns));
  raised_at_ns_ = now_ns;
}

int64_t StallDetector::PatienceNanos(int64_t now_ns) const {
  const int64_t halvings = std::min<int64_t>((now_ns - raised_at_ns_) / kPatienceHalfLifeNanos, 32);
  return std::max(kMinRelayPatienceNanos, raised_patience_ns_ >> halvings);
}

}  // namespace cairn::client
