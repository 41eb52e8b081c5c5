// Decides when a standby may replace the leader, and does it.
//
// The leader sent its last write before a standby could read it. So its window is over when the standby has
// watched that head for a window plus the clocks' drift, and a successful swap proves that no write came
// since.
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "master/replication/log_client.h"

namespace cairn::master {

class Election {
 public:
  Election(LogClient* client, const Clock* clock) : client_(*client), clock_(*clock) {}

  // Call after every read. The other methods take the state that was observed last.
  void Observe(const LogState& state);
  // Whether another master may still be inside its window.
  bool LeaderMayBeAlive(const LogState& state) const {
    return clock_.NowNanos() < seen_ns_ + WindowToWait(state);
  }
  // When this master may campaign if the head stays as it is.
  int64_t DueNanos(const LogState& state) const;
  // Returns the new head, or nullopt if the old one has changed. The store must hold the whole log.
  Result<std::optional<proto::LogHead>> Campaign(const LogState& state);

 private:
  int64_t WindowToWait(const LogState& state) const;

  LogClient& client_;
  const Clock& clock_;
  std::optional<std::string> seen_head_;
  int64_t seen_ns_ = 0;
};

}  // namespace cairn::master
