// The rate and the window of moves, for rebalancing and for drains.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <string>

#include "common/status.h"
#include "proto/cairn/rebalance.pb.h"

namespace cairn::master {

class ServerRegistry;

// "22:00-06:00"; kInvalidArgument with what is expected.
Status CheckWindow(const std::string& window);
// Whether `minute` of the day (0..1439) is inside; an empty window is always.
bool InWindow(const std::string& window, int minute);
// In local time.
int MinuteOfDay(int64_t wall_ns);

inline bool HasLimits(const proto::DrainPace& pace) {
  return pace.bytes_per_second() != 0 || !pace.window().empty();
}
inline bool IsPaused(const proto::DrainPace& pace, int64_t wall_ns) {
  return !pace.window().empty() && !InWindow(pace.window(), MinuteOfDay(wall_ns));
}
// ", at most 64MiB/s, only 22:00-06:00"; empty without limits.
std::string LimitsText(const proto::DrainPace& pace);

// What clients feel of the cluster, at the server where it is worst.
struct ForegroundLoad {
  uint32_t busy = 0;    // of a server's loops, 0..1000: what waits in front of them is in no measured latency
  double slowdown = 0;  // how many times as long as usual a request takes (latency_watch.h)
  std::string slowest;  // where, in words
};
// Zero without clients: the load is then that of the moves themselves.
ForegroundLoad LoadOfClients(const ServerRegistry& servers);

// How fast moves may go beside the foreground load: the configured rate while nobody waits for it, less the
// longer clients wait, never nothing.
class MoveGovernor {
 public:
  // From 1 down to a tenth.
  static double Share(const ForegroundLoad& load);
  // Answers the rate in force.
  uint64_t Update(uint64_t bytes_per_second, const ForegroundLoad& load, int64_t now_ns);
  // May a move start? It is charged in full; what is owed is waited off first.
  bool MayStart() const { return tokens_ > 0; }
  void Charge(uint64_t bytes) { tokens_ -= static_cast<double>(bytes); }

 private:
  double tokens_ = 0;
  int64_t updated_ns_ = 0;
};

}  // namespace cairn::master
