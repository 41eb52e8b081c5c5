// Sends the leader's pieces to the witnesses, one at a time.
//
// Thread-safety: core thread only.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "master/replication/log_client.h"
#include "master/replication/tail_ports.h"
#include "master/replication/witness_list.h"

namespace cairn::master {

class TailSender {
 public:
  TailSender(LogClient* client, const Clock* clock)
      : client_(*client), clock_(*clock), list_(&client->options(), clock) {}

  // Sends `data`, which follows `unlogged_bytes` after the end of `head`, to the witnesses of that head.
  void Begin(const proto::LogHead& head, size_t unlogged_bytes, std::string data,
             const std::function<void()>& decided);
  bool begun() const { return flight_ != nullptr; }
  bool decided() const { return flight_->decided; }
  // Waits for what was begun, if anything. Returns its data if every witness has confirmed it.
  std::optional<std::string> Finish();

  WitnessList& list() { return list_; }
  const WitnessList& list() const { return list_; }

 private:
  // Another thread owns it until it is decided.
  struct Flight {
    proto::TailRequest request;
    Witnesses witnesses;
    Status outcome{StatusCode::kCancelled, "the master stops"};
    int64_t took_ns = 0;
    std::atomic<bool> decided{false};
  };

  Status Judge(const Witnesses& witnesses, const TailLinks::Replies& replies) const;

  LogClient& client_;
  const Clock& clock_;
  WitnessList list_;
  std::shared_ptr<Flight> flight_;
  std::function<void()> await_;
};

}  // namespace cairn::master
