// Until when this client may use its leases: the arithmetic of DESIGN section 5, without a network and a clock.
//
//   term.Start(sent_ns, lease_ns)      // a Hello that was sent then was answered
//   number = term.Sent(now_ns)         // a renewal leaves
//   term.Renewed(number, now_ns)       // its answer: the term is counted from when it was *sent*
//   now_ns < term.valid_until_ns()     // leases may be used
//
// The master counts from when it *received* the renewal, which is later, and adds 3 % (SessionRegistry); the client
// takes 5 % off. So it stops before the master gives anything away as long as their clocks run within 8 % of
// each other, however long either was paused.
//
// A renewal may also promise a brief term (Renew.brief_term_ms), which is counted in the same way.
//
// Thread-safety: valid_until_ns() and brief_until_ns() may be called from any thread; the rest has one owner at a time (Session's mutex).
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <iterator>
#include <map>

#include "common/clock.h"
#include "common/service_rules.h"

namespace cairn::client {

class LeaseTerm {
 public:
  static constexpr int64_t kBriefTermMs = 300;

  explicit LeaseTerm(ServiceRules rules = {}) : rules_(rules) {}

  void Start(int64_t sent_ns, int64_t lease_ns) {
    lease_ns_ = lease_ns;
    brief_until_ns_ = 0;
    sent_.clear();
    valid_until_ns_.store(sent_ns + Usable(), std::memory_order_release);
  }
  // The session was lost: nothing may be used any more.
  void End() {
    sent_.clear();
    valid_until_ns_.store(0, std::memory_order_release);
  }
  // A renewal is about to be sent; answers its number.
  uint64_t Sent(int64_t now_ns) {
    // This client may soon leave the stream of a paused master, which must then give it time to connect again.
    if (waiting()) {
      const int64_t silence_ms = (now_ns - sent_.begin()->second.sent_ns) / kNanosPerMilli;
      brief_ms_ = std::max(brief_ms_, std::min({3 * silence_ms, kReconnectMs, lease_ns_ / kNanosPerMilli}));
    }
    sent_.emplace(next_number_, Renewal{now_ns, brief_ms_});
    return next_number_++;
  }
  // False: the answer to a renewal of another stream, or to one that a later one has overtaken.
  bool Renewed(uint64_t number, int64_t now_ns) {
    const auto it = sent_.find(number);
    if (it == sent_.end()) return false;
    const int64_t from_ns = rules_.Hold(ServiceRule::kCountFromSending) ? it->second.sent_ns : now_ns;
    const int64_t brief_ns = rules_.Hold(ServiceRule::kBriefTermIsKept) ? it->second.brief_ms * kNanosPerMilli : lease_ns_;
    brief_until_ns_ = std::max(brief_until_ns(), from_ns + brief_ns / 20 * 19);
    // A term that is over when its answer arrives would let nothing go on.
    brief_ms_ = std::max(kBriefTermMs, std::min(3 * (now_ns - it->second.sent_ns), lease_ns_) / kNanosPerMilli);
    sent_.erase(sent_.begin(), std::next(it));
    const int64_t until_ns = std::max(from_ns + Usable(), valid_until_ns());
    valid_until_ns_.store(until_ns, std::memory_order_release);
    return true;
  }
  // Of the oldest renewal without an answer, if waiting().
  int64_t oldest_sent_ns() const { return sent_.begin()->second.sent_ns; }
  // The newest renewal; 0 before the first.
  uint64_t last_sent() const { return next_number_ - 1; }
  // What the next renewal promises.
  int64_t brief_ms() const { return brief_ms_; }
  int64_t brief_until_ns() const { return brief_until_ns_.load(std::memory_order_acquire); }
  // Renewals without an answer.
  bool waiting() const { return !sent_.empty(); }

  int64_t valid_until_ns() const { return valid_until_ns_.load(std::memory_order_acquire); }

 private:
  static constexpr int64_t kReconnectMs = 2'000;

  struct Renewal {
    int64_t sent_ns;
    int64_t brief_ms;
  };

  int64_t Usable() const { return rules_.Hold(ServiceRule::kLeaseMargin) ? lease_ns_ / 20 * 19 : lease_ns_; }

  const ServiceRules rules_;
  int64_t lease_ns_ = 0;
  uint64_t next_number_ = 1;
  std::map<uint64_t, Renewal> sent_;  // by number
  int64_t brief_ms_ = kBriefTermMs;
  std::atomic<int64_t> brief_until_ns_{0};
  std::atomic<int64_t> valid_until_ns_{0};
};

}  // namespace cairn::client
