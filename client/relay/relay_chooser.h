// Picks the member that relays a payload.
//
// A relay sends N - 1 copies, so a fixed one would be the bottleneck on links as fast as the client's. The
// member with the least work gets each payload, in turns among equals. Members that are silent, cannot
// forward, or are much slower than the others are passed over.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <map>
#include <span>

#include "common/ids.h"

namespace cairn::client {

class RelayChooser {
 public:
  // Returns zero if no member is fit.
  ServerId Choose(std::span<const ServerId> members, int64_t now_ns);

  // Bytes that it was given to relay and that have reached no target yet.
  void AddRelaying(ServerId server, int64_t bytes) { servers_[server].relaying_bytes += bytes; }
  // Bytes that other relays have accepted for it and that it has not received.
  void AddBehind(ServerId server, int64_t bytes) { servers_[server].behind_bytes += bytes; }
  int64_t behind_bytes(ServerId server) { return servers_[server].behind_bytes; }
  void SetSilent(ServerId server, bool silent) { servers_[server].silent = silent; }
  bool silent(ServerId server) { return servers_[server].silent; }

  // A payload took `took_ns` from the client through `relay` to its first target.
  void OnRelayed(ServerId relay, int64_t took_ns, int64_t now_ns);
  int64_t took_ns(ServerId relay) { return servers_[relay].took_ns; }
  // It took a payload and reached no target. It is passed over for a time that doubles if this recurs.
  void Suspend(ServerId relay, int64_t now_ns);

 private:
  struct Server {
    int64_t relaying_bytes = 0;
    int64_t behind_bytes = 0;
    uint64_t turn = 0;
    bool silent = false;
    int64_t took_ns = 0;  // 0: not measured
    int64_t measured_ns = 0;
    int64_t suspension_ns = 0;
    int64_t suspended_until_ns = 0;
  };

  std::map<ServerId, Server> servers_;
  uint64_t turns_ = 0;
};

}  // namespace cairn::client
