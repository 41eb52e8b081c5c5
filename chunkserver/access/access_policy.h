// What the master told this chunkserver about access, and for how long that may be believed.
//
// Times count from *sending* the message that the master answered, so that neither a slow network nor a pause
// of this process prolongs them.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "chunkserver/access/volume_brake.h"
#include "common/mutex.h"

namespace cairn::proto {
class ServerSecurity;
}

namespace cairn::chunkserver {

class AccessPolicy {
 public:
  struct Ports {
    std::function<bool()> enforced;
    std::function<int64_t()> enforced_since_ns;  // 0: this process never knew a lower mode
  };
  struct Key {
    std::string bytes;
    int64_t until_ns = INT64_MAX;
  };
  struct Rules {
    std::map<uint64_t, Key> keys;  // by generation; empty until the master has answered
    std::set<uint64_t> revoked;
  };
  struct Refusals {
    std::atomic<uint64_t> denied{0};
    std::atomic<uint64_t> expired{0};
  };

  explicit AccessPolicy(Ports ports) : ports_(std::move(ports)) {}

  void Update(const proto::ServerSecurity& security);
  // The master answered a message that was sent at this time. Its earlier updates have been applied.
  void Confirm(int64_t sent_ns) { confirmed_ns_ = sent_ns; }

  bool enforced() const { return ports_.enforced(); }
  // Clients get a lease term to move their connections to TLS.
  bool ServesPlaintext(int64_t now_ns) const;
  // A revocation that is a lease term old may have been missed.
  bool CutOff(int64_t now_ns) const { return now_ns - confirmed_ns_ > lease_ns_; }
  // Changes after rules() has, and takes no lock.
  uint64_t version() const { return version_; }
  std::shared_ptr<const Rules> rules() const;
  uint64_t newest_generation() const { return newest_generation_; }
  Refusals& refusals() { return refusals_; }
  VolumeBrake& brake() { return brake_; }

 private:
  const Ports ports_;
  std::atomic<int64_t> confirmed_ns_{0};
  std::atomic<int64_t> lease_ns_{0};
  std::atomic<uint64_t> version_{1};
  std::atomic<uint64_t> newest_generation_{0};
  Refusals refusals_;
  VolumeBrake brake_;
  mutable Mutex mu_;
  std::shared_ptr<const Rules> rules_ CAIRN_GUARDED_BY(mu_) = std::make_shared<Rules>();
};

}  // namespace cairn::chunkserver
