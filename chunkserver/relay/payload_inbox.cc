#include "chunkserver/relay/payload_inbox.h"

#include <utility>

#include "common/checksum.h"

namespace cairn::chunkserver {
namespace {

// The deleter of a payload's owner.
struct ChargedPayload {
  std::shared_ptr<std::atomic<size_t>> used_bytes;
  net::SharedBytes payload;
  std::vector<uint32_t> crcs;

  void operator()(const void*) const { *used_bytes -= payload.size(); }
};

}  // namespace

std::span<const uint32_t> PayloadInbox::BlockCrcs(const net::SharedBytes& payload) {
  const auto* charged = std::get_deleter<ChargedPayload>(payload.owner);
  if (charged == nullptr || charged->payload.data() != payload.data()) return {};
  return std::span(charged->crcs).first(payload.size() / kBlockBytes);
}

void PayloadInbox::Put(Uuid token, net::SharedBytes payload, int64_t now_ns) {
  std::vector<uint32_t> crcs(payload.size() / kBlockBytes);
  for (size_t i = 0; i < crcs.size(); ++i)
    crcs[i] = Crc32c(payload.bytes.subspan(i * kBlockBytes, kBlockBytes));
  Receiver receiver;
  {
    const MutexLock lock(mu_);
    if (unclaimed_.contains(token)) return;
    payload = Charge(std::move(payload), std::move(crcs));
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

net::SharedBytes PayloadInbox::Charge(net::SharedBytes payload, std::vector<uint32_t> crcs) {
  const auto bytes = payload.bytes;
  while (used_bytes() + bytes.size() > max_bytes_) {
    if (by_age_.empty()) return {};
    DropOldest();
  }
  *used_bytes_ += bytes.size();
  ChargedPayload release{used_bytes_, std::move(payload), std::move(crcs)};
  return {bytes, std::shared_ptr<const void>(bytes.data(), std::move(release))};
}

void PayloadInbox::DropOldest() {
  unclaimed_.erase(by_age_.front().token);
  by_age_.pop_front();
}

}  // namespace cairn::chunkserver
