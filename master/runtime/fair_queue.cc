#include "master/runtime/fair_queue.h"

#include <algorithm>

namespace cairn::master {
namespace {

constexpr int64_t kShortRoundNanos = 10'000;
constexpr int64_t kLongRoundNanos = 2 * kNanosPerMilli;
constexpr int64_t kLongRoundLimitNanos = 10 * kNanosPerMilli;
constexpr int64_t kLeastEventNanos = 500;  // so that rounds end where the clock stands still
constexpr int64_t kIdleCreditNanos = kNanosPerMilli;
constexpr int64_t kTenantActiveNanos = 10 * kNanosPerMilli;
constexpr int64_t kRenewalGapNanos = 50 * kNanosPerMilli;  // or a flood of renewals would pass everybody
constexpr int kEventsPerTurn = 32;                         // of one stream, whose answers then share a packet

bool IsRequestEvent(const Event& event) {
  const auto* received = std::get_if<SessionMessageEvent>(&event);
  return received != nullptr && received->message->has_request();
}

}  // namespace

bool FairQueue::Take(Event& event) {
  const auto* received = std::get_if<SessionMessageEvent>(&event);
  const auto* closed = std::get_if<SessionClosedEvent>(&event);
  if (received == nullptr && closed == nullptr) return false;
  const SessionChannel* channel = received != nullptr ? received->channel.get() : closed->channel.get();
  const auto [entry, fresh] = lanes_.try_emplace(channel);
  Lane& lane = entry->second;
  if (fresh) {
    Enlist(channel);
  } else if (received != nullptr && received->message->has_renew() && lane.barriers == 0 &&
             clock_.NowNanos() >= lane.next_renewal_ns) {
    lane.next_renewal_ns = clock_.NowNanos() + kRenewalGapNanos;
    return false;
  }
  if (!IsRequestEvent(event)) ++lane.barriers;
  lane.events.push_back(std::move(event));
  return true;
}

void FairQueue::Enlist(const SessionChannel* channel) {
  const uint64_t id = tenant_of_(channel);
  Tenant& tenant = tenants_[id];
  if (tenant.lanes.empty()) {
    tenant.used_ns = std::max(tenant.used_ns, virtual_ns_ - kIdleCreditNanos);
    ready_.emplace(tenant.used_ns, id);
  }
  tenant.lanes.push_back(channel);
}

int64_t FairQueue::HandleNext(int64_t now_ns, const std::function<void(Event&)>& handle) {
  auto place = ready_.extract(ready_.begin());
  Tenant& tenant = tenants_.at(place.value().second);
  virtual_ns_ = std::max(virtual_ns_, tenant.used_ns);
  const SessionChannel* channel = tenant.lanes.front();
  Lane& lane = lanes_.at(channel);
  const bool request = IsRequestEvent(lane.events.front());
  if (!request) --lane.barriers;
  handle(lane.events.front());
  lane.events.pop_front();

  const int64_t done_ns = std::max(clock_.NowNanos(), now_ns + kLeastEventNanos);
  tenant.used_ns += done_ns - now_ns;
  if (request) tenant.active_ns = done_ns;  // idle mounts renew, and must not shorten rounds
  const bool turn_over = lane.events.empty() || ++lane.turn == kEventsPerTurn;
  if (turn_over) tenant.lanes.pop_front();
  if (!tenant.lanes.empty()) {
    place.value().first = tenant.used_ns;
    ready_.insert(std::move(place));
  } else if (lane.events.empty() && done_ns - tenant.active_ns > kTenantActiveNanos) {
    tenants_.erase(place.value().second);
  }
  if (lane.events.empty()) {
    lanes_.erase(channel);
  } else if (turn_over) {
    lane.turn = 0;
    Enlist(channel);  // its session may work in another volume by now
  }
  return done_ns;
}

void FairQueue::Run(int64_t commit_ns, const std::function<void(Event&)>& handle,
                    const std::function<bool()>& spent) {
  if (empty()) return;
  const int64_t begin_ns = clock_.NowNanos();
  if (begin_ns >= next_sweep_ns_) {
    next_sweep_ns_ = begin_ns + kTenantActiveNanos;
    std::erase_if(tenants_, [&](const auto& entry) {
      return entry.second.lanes.empty() &&
             begin_ns - entry.second.active_ns > kTenantActiveNanos + 2 * commit_ns;
    });
  }
  // Where commits are slow, shorter rounds would cost throughput and save no time.
  const int64_t short_ns = std::max(kShortRoundNanos, commit_ns / 4);
  // A longer round has a longer commit, so without a limit the two would drive each other up.
  const int64_t long_ns =
      std::max(short_ns, std::clamp(commit_ns * 8, kLongRoundNanos, kLongRoundLimitNanos));
  // Many tenants with a request each still share one commit.
  size_t owed = ready_.size();
  for (int64_t now_ns = begin_ns; !empty();) {
    now_ns = HandleNext(now_ns, handle);
    if (spent && spent()) return;
    if (owed > 0) --owed;
    const bool somebody_waits = tenants_.size() > ready_.size();
    if (now_ns - begin_ns >= (somebody_waits && owed <= 1 ? short_ns : long_ns)) return;
  }
}

}  // namespace cairn::master
