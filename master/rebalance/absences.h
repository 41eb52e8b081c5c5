// The servers that a rebalancing has to do without. It goes on among the others, but does not end while one
// that has taken part is in maintenance, or has been away for only a short time.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "common/clock.h"
#include "master/rebalance/rebalance_planner.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

class Absences {
 public:
  static constexpr int64_t kPatienceNanos = 900 * kNanosPerSecond;

  // Call periodically. Adds to `took_part` those that do so now.
  void Update(const std::vector<BalanceServer>& reports, const ServerRegistry& servers, int64_t now_ns,
              google::protobuf::RepeatedField<uint32_t>* took_part) {
    all_.clear();
    awaited_.clear();
    for (const BalanceServer& report : reports) {
      const PlacementServer& place = report.place;
      const ServerInfo& server = *servers.Find(place.server);
      const bool known = std::ranges::count(*took_part, place.server.value()) != 0;
      if (!known && BalanceModel::TakesPart(report)) took_part->Add(place.server.value());
      const bool away = !place.up || !place.reachable || !place.accepting;
      if (!away || !report.in_scope || server.mode != proto::SERVER_IN_SERVICE || !place.in_class) {
        since_ns_.erase(place.server);
        continue;
      }
      const std::string_view why = server.in_maintenance() ? "in maintenance"
                                   : !place.up             ? "down"
                                   : !place.reachable      ? "unreachable"
                                                           : place.closed_as;
      const std::string text = ToString(place.server) + " (" + std::string(why) + ")";
      all_ += (all_.empty() ? "" : ", ") + text;
      int64_t& since_ns = since_ns_.try_emplace(place.server, now_ns).first->second;
      if (server.in_maintenance()) since_ns = now_ns;
      if (known && now_ns - since_ns < kPatienceNanos) awaited_ += (awaited_.empty() ? "" : ", ") + text;
    }
  }

  // "cs4 (in maintenance), cs7 (down)"
  const std::string& all() const { return all_; }
  const std::string& awaited() const { return awaited_; }

 private:
  std::map<ServerId, int64_t> since_ns_;
  std::string all_;
  std::string awaited_;
};

}  // namespace cairn::master
