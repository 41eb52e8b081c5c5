// Holds each server's drain to its rate and window. Repair is not held, also where it reads from that server.
//
// Thread-safety: core thread only.
#pragma once

#include <algorithm>
#include <map>

#include "master/repair/move_governor.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

class DrainPaces {
 public:
  DrainPaces(const RoundClock& time, const ServerRegistry& servers) : time_(time), servers_(servers) {}

  void Tick() {
    std::erase_if(drains_, [this](const auto& each) { return RateLimit(each.first) == 0; });
    for (const auto& [id, server] : servers_.all()) {
      if (RateLimit(id) == 0) continue;
      Drain& drain = drains_[id];
      drain.bytes_per_second = drain.governor.Update(RateLimit(id), LoadOfClients(servers_), time_.now());
    }
  }

  bool MayStart(ServerId id) const {
    if (IsPaused(servers_.Find(id)->drain_pace, time_.wall())) return false;
    return RateLimit(id) == 0 || (drains_.contains(id) && drains_.at(id).governor.MayStart());
  }
  void Charge(ServerId id, uint64_t bytes) {
    if (drains_.contains(id)) drains_.at(id).governor.Charge(bytes);
  }
  // After yielding to clients. 0: no limit.
  uint64_t Rate(ServerId id) const {
    return drains_.contains(id) ? std::max<uint64_t>(drains_.at(id).bytes_per_second, 1) : 0;
  }

 private:
  struct Drain {
    MoveGovernor governor;
    uint64_t bytes_per_second = 0;
  };

  uint64_t RateLimit(ServerId id) const { return servers_.Find(id)->drain_pace.bytes_per_second(); }

  const RoundClock& time_;
  const ServerRegistry& servers_;
  std::map<ServerId, Drain> drains_;  // that have a rate
};

}  // namespace cairn::master
