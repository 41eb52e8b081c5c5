// Sends relayed payloads on to other chunkservers, at the addresses that the master gave.
//
// It never waits. A target that is unknown, too far behind, or failed last time is refused, and the client
// serves it directly. A failed target is probed until it answers again.
//
// Thread-safety: all methods may be called from any thread. Must outlive the calls that it started.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "common/mutex.h"
#include "common/net/data_client.h"

namespace cairn::chunkserver {

class Forwarder {
 public:
  // Sends a kPush, with the contract of net::DataClient::CallBulk.
  using Push = std::function<void(const net::Peer& peer, net::SharedBytes meta, net::SharedBytes payload,
                                  net::DataClient::Callback done)>;
  struct Stats {
    uint64_t forwarded_bytes = 0;  // once per target that confirmed them
    uint64_t failures = 0;         // payloads refused or not confirmed, per target
    uint64_t queued_bytes = 0;
  };

  // Limits per two lanes, lowered if memory is short.
  static constexpr size_t kMaxBytes = 128u << 20;
  static constexpr size_t kMaxBytesPerTarget = 32u << 20;
  static constexpr size_t kMaxPushesPerTarget = 1024;

  explicit Forwarder(Push push, size_t lanes = 0);

  void SetAddress(ServerId server, const std::string& address);
  std::string AddressOf(ServerId server) const;  // empty: not registered
  // False: refused.
  [[nodiscard]] bool Forward(ServerId server, Uuid token, const net::SharedBytes& payload);
  Stats stats() const;

 private:
  struct Target {
    net::Peer peer;
    size_t bytes = 0;
    size_t pushes = 0;
    bool failed = false;
  };

  void Start(Target& target, Uuid token, const net::SharedBytes& payload) CAIRN_REQUIRES(mu_);
  void Finish(Target& target, size_t bytes, const Status& status) CAIRN_EXCLUDES(mu_);

  const Push push_;
  const size_t scale_;
  const size_t max_bytes_;
  const size_t max_bytes_per_target_;  // a few frozen targets must leave room for the others
  mutable Mutex mu_;
  std::map<ServerId, Target> targets_ CAIRN_GUARDED_BY(mu_);  // never erased: calls refer to them
  Stats stats_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::chunkserver
