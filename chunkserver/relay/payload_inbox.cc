#include "chunkserver/relay/payload_inbox.h"

#include <utility>

namespace cairn::chunkserver {

void PayloadInbox::Put(Uuid token, net::SharedBytes payload, int64_t now_ns) {
  Receiver receiver;
  {
    const MutexLock lock(mu_);
    if (unclaimed_.contains(token)) return;
    payload = Charge(std::move(payload));
    const auto claim = claims_.extract(token);
    if (!claim) {
      if (payload.empty()) return;
      if (by_age_.size() == kMaxUnclaimed) DropOldest();
      unclaimed_[token] = by_age_.insert(by_age_.end(), {token, std::move(payload), now_ns});
      return;
    }
    receiver = std::move(claim.mapped());
  }
  receiver(std::move(payload));
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): try_emplace moves it
bool PayloadInbox::Claim(Uuid token, Receiver receiver) {
  net::SharedBytes payload;
  {
    const MutexLock lock(mu_);
    const auto found = unclaimed_.extract(token);
    if (!found) return claims_.try_emplace(token, std::move(receiver)).second;
    payload = std::move(found.mapped()->payload);
    by_age_.erase(found.mapped());
  }
  receiver(std::move(payload));
  return true;
}

void PayloadInbox::Unclaim(Uuid token) {
  const MutexLock lock(mu_);
  claims_.erase(token);
}

void PayloadInbox::Expire(int64_t now_ns) {
  const MutexLock lock(mu_);
  while (!by_age_.empty() && now_ns - by_age_.front().since_ns >= kKeepNanos) DropOldest();
}

net::SharedBytes PayloadInbox::Charge(net::SharedBytes payload) {
  const auto bytes = payload.bytes;
  while (used_bytes() + bytes.size() > max_bytes_) {
    if (by_age_.empty()) return {};
    DropOldest();
  }
  *used_bytes_ += bytes.size();
  auto release = [used = used_bytes_, kept = std::move(payload)](const void*) { *used -= kept.size(); };
  return {bytes, std::shared_ptr<const void>(bytes.data(), std::move(release))};
}

void PayloadInbox::DropOldest() {
  unclaimed_.erase(by_age_.front().token);
  by_age_.pop_front();
}

}  // namespace cairn::chunkserver
