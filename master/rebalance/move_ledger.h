// The bytes of moves that the servers' reports may or may not include yet: those that run, and those that
// have just ended.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "common/clock.h"
#include "master/rebalance/rebalance_planner.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

class MoveLedger {
 public:
  void Begin(ServerId from, ServerId to, uint64_t bytes) {
    leaving_[from] += bytes;
    arriving_[to] += bytes;
  }
  void End(ServerId from, ServerId to, uint64_t bytes, int64_t now_ns) {
    ended_.push_back({from, to, bytes, now_ns + kReportDelayNanos});
  }

  // Forgets the moves that both servers have reported.
  void Expire(const ServerRegistry& servers) {
    for (; !ended_.empty(); ended_.pop_front()) {
      const Ended& move = ended_.front();
      for (const ServerId id : {move.from, move.to}) {
        if (servers.IsUp(id) && servers.Find(id)->heard_ns < move.reported_ns) return;
      }
      leaving_[move.from] -= move.bytes;
      arriving_[move.to] -= move.bytes;
    }
  }
  bool all_reported() const { return ended_.empty(); }
  uint64_t Leaving(ServerId id) const { return leaving_.contains(id) ? leaving_.at(id) : 0; }

  void AddTo(std::vector<BalanceServer>* servers) const {
    for (BalanceServer& server : *servers) {
      const ServerId id = server.place.server;
      server.leaving_bytes = Leaving(id);
      server.arriving_bytes = arriving_.contains(id) ? arriving_.at(id) : 0;
    }
  }

 private:
  // For the old copy to be removed, and the disk to be measured again.
  static constexpr int64_t kReportDelayNanos = 3 * kNanosPerSecond;

  struct Ended {
    ServerId from;
    ServerId to;
    uint64_t bytes;
    int64_t reported_ns;
  };

  std::map<ServerId, uint64_t> leaving_;
  std::map<ServerId, uint64_t> arriving_;
  std::deque<Ended> ended_;
};

}  // namespace cairn::master
