// Decides when a payload is stuck on its way through a relay to a target.
//
// Silence alone proves nothing: the client's link may be full or cut, or the target frozen, and sending again
// would then only add traffic. So halfway through its patience the detector asks for a probe of the target.
// The payload is stuck only if the probe, which left later over the same link, is answered and the silence
// goes on.
//
// Packet loss can still stop one connection alone. A relay that answers soon after it was given up doubles
// the patience for a while.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <map>

#include "common/ids.h"

namespace cairn::client {

class StallDetector {
 public:
  enum class Verdict : uint8_t { kWait, kProbe, kStalled };
  // One payload's wait for one target.
  struct Wait {
    ServerId target;
    int64_t reachable_ns = 0;  // when a probe showed that the target is not to blame
  };

  Verdict Check(Wait& wait, int64_t progress_ns, int64_t now_ns);

  // False: a probe is under way, or one failed a moment ago.
  [[nodiscard]] bool StartProbe(ServerId server, int64_t now_ns);
  void OnProbeAnswered(ServerId server);
  void OnProbeFailed(ServerId server, int64_t now_ns);

  void OnGivenUp(ServerId relay, int64_t now_ns) { servers_[relay].given_up_ns = now_ns; }
  void OnHeard(ServerId server, int64_t now_ns);

 private:
  struct Server {
    int64_t next_probe_ns = 0;
    int64_t probed_ns = 0;
    int64_t answered_probe_ns = 0;  // when the last answered probe was sent
    int64_t given_up_ns = 0;        // 0: heard since
  };

  int64_t PatienceNanos(int64_t now_ns) const;

  std::map<ServerId, Server> servers_;
  int64_t raised_patience_ns_ = 0;
  int64_t raised_at_ns_ = 0;
};

}  // namespace cairn::client
