#include "cli/admin/master_router.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "cli/core/context.h"
#include "common/clock.h"
#include "common/discovery/leader_finder.h"

namespace cairn::cli {
namespace {

constexpr int64_t kContactTimeoutMs = 500;
constexpr int64_t kSlowContactTimeoutMs = 2'000;
// Chunkservers find a new leader no sooner than a waiting command does, and count as down until then.
constexpr auto kNewLeaderPause = std::chrono::milliseconds(500);

int64_t RouterNowMs() { return SystemClock::Get()->NowNanos() / kNanosPerMilli; }

}  // namespace

void CallCanceller::Set(std::function<void()> cancel) {
  const MutexLock lock(mu_);
  cancel_ = std::move(cancel);
  if (cancelled_ && cancel_) cancel_();
}

void CallCanceller::Cancel() {
  const MutexLock lock(mu_);
  cancelled_ = true;
  if (cancel_) cancel_();
}

bool CallCanceller::cancelled() {
  const MutexLock lock(mu_);
  return cancelled_;
}

void MasterRouter::Contact() {
  if (!ContactWithin(kContactTimeoutMs) && addresses_.size() > 1) ContactWithin(kSlowContactTimeoutMs);
}

bool MasterRouter::ContactWithin(int64_t timeout_ms) {
  for (auto address = addresses_.begin(); address != addresses_.end(); ++address) {
    const auto probe = prober_(*address, timeout_ms, Interrupted);
    if (!probe.ok()) continue;
    contacted_ = true;
    std::rotate(addresses_.begin(), address, address + 1);
    directory_ = probe->directory();
    // A master that has not reached etcd yet knows no log, but a single master would lead.
    if (!probe->leads() && !several()) directory_.set_log_id(1);
    return true;
  }
  return false;
}

MasterRouter::Outcome MasterRouter::InTurn(const Call& call) {
  Outcome last{Status(StatusCode::kUnavailable, "no master address given")};
  for (const std::string& address : addresses_) {
    CallCanceller never;
    last = call(address, never);
    if (last.status.code() != StatusCode::kUnavailable || !last.repeatable) break;
    contacted_ = false;
  }
  return last;
}

MasterRouter::Outcome MasterRouter::OnAny(const Call& call) {
  Contact();
  return InTurn(call);
}

MasterRouter::Outcome MasterRouter::OnLeader(const Call& call, int64_t wait_ms) {
  if (!contacted_) Contact();
  if (!several()) return InTurn(call);
  discovery::LeaderFinder finder({.addresses = addresses_, .remembered = directory_, .prober = prober_});
  int64_t deadline_ms = RouterNowMs() + wait_ms;
  bool lost_leader = false;
  for (bool waited = false;; waited = true) {
    const Result<std::string> leader = finder.Next();
    Outcome outcome{leader.status()};
    if (leader.ok()) {
      if (waited) std::this_thread::sleep_for(kNewLeaderPause);
      CallCanceller canceller;
      finder.Connected([&canceller] { canceller.Cancel(); });
      outcome = call(*leader, canceller);
      const StatusCode code = outcome.status.code();
      const bool done =
          !outcome.repeatable || (code != StatusCode::kUnavailable && code != StatusCode::kTimeout);
      if (done) finder.Stop();  // or it would begin another search
      finder.Ended(discovery::LeaderFinder::Outcome::kFailed);
      if (done) return outcome;
      // The time that a long call ran before the failover does not count as waiting.
      if (code == StatusCode::kUnavailable && !std::exchange(lost_leader, true))
        deadline_ms = RouterNowMs() + wait_ms;
    }
    if (Interrupted()) return {Status(StatusCode::kInterrupted, "interrupted")};
    if (RouterNowMs() >= deadline_ms) return outcome;
  }
}

}  // namespace cairn::cli
