// The part of a rebalancing that servers do themselves, between their own disks.
//
// Thread-safety: pure functions.
#pragma once

#include <map>

#include "master/rebalance/rebalance_scope.h"

namespace cairn::master {

struct DiskWork {
  uint64_t bytes = 0;
  std::map<ServerId, uint64_t> by_server;  // all that take part, also with nothing to move
};

inline DiskWork DiskWorkOf(const BalanceScope& scope, const ServerRegistry& servers,
                           double threshold_percent) {
  DiskWork work;
  for (const BalanceServer& server : scope.Servers(servers)) {
    if (!BalanceModel::TakesPart(server)) continue;
    for (const int64_t given :
         BytesToGive(scope.Fills(*servers.Find(server.place.server)), threshold_percent)) {
      work.by_server[server.place.server] += std::max<int64_t>(given, 0);
      work.bytes += std::max<int64_t>(given, 0);
    }
  }
  return work;
}

}  // namespace cairn::master
