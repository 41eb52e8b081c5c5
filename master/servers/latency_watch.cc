#include "master/servers/latency_watch.h"

#include <algorithm>
#include <cstdio>
#include <vector>

#include "common/clock.h"

namespace cairn::master {
namespace {

constexpr int64_t kWindowNanos = kNanosPerSecond * 9 / 10;  // less than between two heartbeats, or each that is early would be left out
constexpr int64_t kSilenceNanos = 10 * kNanosPerSecond;
constexpr uint64_t kLeastRequests = 5;  // fewer tell nothing about a mean
constexpr double kNewShare = 0.5;       // of the last window in the recent mean
constexpr double kDownShare = 0.3;
constexpr double kUpSeconds = 600;
constexpr double kToleranceMs = 5;  // what nobody notices
// A server is slow from so many times the median of the others and so much more on.
constexpr double kSlowTimes = 5;
constexpr double kSlowMs = 20;

const char* NameOf(size_t kind) { return kind == LatencyWatch::kRead ? "a read" : kind == LatencyWatch::kWrite ? "a write" : "a sync"; }

std::string Ms(double value) {
  char text[32];
  std::snprintf(text, sizeof(text), value < 10 ? "%.1f ms" : "%.0f ms", value);
  return text;
}

}  // namespace

void LatencyWatch::Add(OfKind* kind, uint64_t count, uint64_t nanos, int64_t now_ns) {
  if (kind->since_ns == 0 || count < kind->count || nanos < kind->nanos) {  // the first heartbeat, or its process started anew
    *kind = {.count = count, .nanos = nanos, .since_ns = now_ns, .recent_ms = 0, .usual_ms = kind->usual_ms};
    return;
  }
  const int64_t passed = now_ns - kind->since_ns;
  const uint64_t requests = count - kind->count;
  if (passed < kWindowNanos || (requests < kLeastRequests && passed < kSilenceNanos)) return;
  if (requests < kLeastRequests) {
    kind->recent_ms = 0;
  } else {
    const double mean = static_cast<double>(nanos - kind->nanos) / 1e6 / static_cast<double>(requests);
    kind->recent_ms = kind->recent_ms == 0 ? mean : kind->recent_ms * (1 - kNewShare) + mean * kNewShare;
    const double up = std::min(1.0, static_cast<double>(passed) / 1e9 / kUpSeconds);
    if (kind->usual_ms == 0) {
      kind->usual_ms = mean;
    } else {
      kind->usual_ms += (mean - kind->usual_ms) * (mean < kind->usual_ms ? kDownShare : up);
    }
  }
  kind->count = count;
  kind->nanos = nanos;
  kind->since_ns = now_ns;
}

void LatencyWatch::Update(const proto::Traffic& traffic, int64_t now_ns) {
  Add(&kinds_[kRead], traffic.reads(), traffic.read_nanos(), now_ns);
  Add(&kinds_[kWrite], traffic.writes(), traffic.write_nanos(), now_ns);
  Add(&kinds_[kSync], traffic.syncs(), traffic.sync_nanos(), now_ns);
}

LatencyWatch::Slowdown LatencyWatch::Now() const {
  Slowdown worst;
  for (size_t i = 0; i < kKinds; ++i) {
    const double times = kinds_[i].recent_ms / (kinds_[i].usual_ms + kToleranceMs);
    if (times <= worst.times) continue;
    worst = {times, std::string(NameOf(i)) + " takes " + Ms(kinds_[i].recent_ms) + ", usually " + Ms(kinds_[i].usual_ms)};
  }
  return worst;
}

std::map<ServerId, std::string> SlowServers(const std::map<ServerId, const LatencyWatch*>& servers) {
  std::map<ServerId, std::string> slow;
  for (size_t i = 0; i < LatencyWatch::kKinds; ++i) {
    const auto kind = static_cast<LatencyWatch::Kind>(i);
    std::vector<double> all;
    for (const auto& [id, watch] : servers) {
      if (watch->RecentMs(kind) > 0) all.push_back(watch->RecentMs(kind));
    }
    if (all.size() < 3) continue;
    std::nth_element(all.begin(), all.begin() + static_cast<ptrdiff_t>(all.size() / 2), all.end());
    const double median = all[all.size() / 2];
    for (const auto& [id, watch] : servers) {
      const double here = watch->RecentMs(kind);
      if (here < kSlowTimes * median || here < median + kSlowMs) continue;
      std::string& text = slow[id];
      text += (text.empty() ? "" : ", ") + std::string(NameOf(i)) + " takes " + Ms(here) + ", elsewhere " + Ms(median);
    }
  }
  return slow;
}

}  // namespace cairn::master
