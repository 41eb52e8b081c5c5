// Where a relayed payload meets the connection that claims it. Either may come first.
//
// A payload counts against the limit until its last user drops it. Unclaimed ones, such as late copies from a
// relay that was frozen, make room for new ones. Losing a payload is safe: its client sends it again.
//
// Thread-safety: all methods may be called from any thread. Receivers run without the lock.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "common/clock.h"
#include "common/ids.h"
#include "common/mutex.h"
#include "common/net/shared_bytes.h"

namespace cairn::chunkserver {

class PayloadInbox {
 public:
  // An empty payload means that it is lost.
  using Receiver = std::function<void(net::SharedBytes payload)>;

  static constexpr size_t kMaxUnclaimed = 4096;
  static constexpr int64_t kKeepNanos = 10 * kNanosPerSecond;

  explicit PayloadInbox(size_t max_bytes = 256u << 20) : max_bytes_(max_bytes) {}

  void Put(Uuid token, net::SharedBytes payload, int64_t now_ns);
  // `receiver` runs at most once, possibly inside the call. False: the token is claimed already.
  [[nodiscard]] bool Claim(Uuid token, Receiver receiver);
  void Unclaim(Uuid token);
  void Expire(int64_t now_ns);
  size_t used_bytes() const { return *used_bytes_; }

  // The Crc32c of each full block of a payload that a receiver got; nothing for other bytes. Put computes
  // them, so that work is spread like the payloads, and finds them in the CPU's cache.
  static std::span<const uint32_t> BlockCrcs(const net::SharedBytes& payload);

 private:
  struct Unclaimed {
    Uuid token;
    net::SharedBytes payload;
    int64_t since_ns = 0;
  };

  // Returns nothing if there is no room.
  net::SharedBytes Charge(net::SharedBytes payload, std::vector<uint32_t> crcs) CAIRN_REQUIRES(mu_);
  void DropOldest() CAIRN_REQUIRES(mu_);

  const size_t max_bytes_;
  const std::shared_ptr<std::atomic<size_t>> used_bytes_ = std::make_shared<std::atomic<size_t>>(0);

  Mutex mu_;
  std::map<Uuid, Receiver> claims_ CAIRN_GUARDED_BY(mu_);  // bounded by the connections
  std::list<Unclaimed> by_age_ CAIRN_GUARDED_BY(mu_);
  std::map<Uuid, std::list<Unclaimed>::iterator> unclaimed_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::chunkserver
