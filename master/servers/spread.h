// Which losses of a whole host, rack or zone a chunk survives, and which it could with the servers in
// service.
//
// Thread-safety: one thread at a time.
#pragma once

#include <map>
#include <tuple>

#include "master/servers/server_registry.h"
#include "master/state/chunks/survival.h"

namespace cairn::master {

// The narrowest: "host", "rack" or "zone". Precondition: there is one.
std::string_view LevelName(Levels levels);

class Spread {
 public:
  struct Pool {
    static Pool Of(const proto::Policy& policy);
    auto operator<=>(const Pool&) const = default;

    std::string storage_class;
    ServerSet allowed;
    FailureDomain domain;
  };

  explicit Spread(const ServerRegistry& servers) : servers_(servers) {}

  // Where one domain has more of the holders than a chunk of this form can lose.
  Levels Exposed(const std::vector<ServerId>& holders, const Survival& form) const;
  // Where the best placement is not exposed, if all servers of the pool are up and have room.
  Levels Attainable(const Pool& pool, const Survival& form) const;

 private:
  const ServerRegistry& servers_;
  mutable uint64_t version_ = 0;
  mutable std::map<std::tuple<Pool, uint32_t, uint32_t>, Levels> attainable_;
};

}  // namespace cairn::master
