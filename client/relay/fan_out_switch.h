// Turns relaying off while the servers' network, not the client's link, is the bottleneck.
//
// Payloads queue in front of the bottleneck. If they spend longer between relay and target than on the
// way to the relay, fan-out is tried, and kept for a while if it raises the rate. A client whose own link
// is full never pays for such a trial.
//
// Thread-safety: none.
#pragma once

#include <cstdint>

namespace cairn::client {

class FanOutSwitch {
 public:
  // Counts a payload that could be relayed. True: send it to each member instead.
  bool FansOut(uint64_t bytes, int64_t now_ns);
  // How long a payload took to its relay, and from there to the first target.
  void OnRelayed(int64_t to_relay_ns, int64_t onward_ns);

 private:
  struct Period {
    int64_t since_ns = 0;
    bool first = false;  // after a pause, or of a trial: its rate says little
    uint64_t bytes = 0;
    int64_t to_relay_ns = 0;  // sums over the payloads
    int64_t onward_ns = 0;
  };

  void EndPeriod(int64_t now_ns);

  Period period_;
  bool fan_out_ = false;
  double relayed_rate_ = 0;  // before fan-out began
  int64_t last_payload_ns_ = 0;
  int64_t next_trial_ns_ = 0;
};

}  // namespace cairn::client
