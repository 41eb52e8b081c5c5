// Tells idle sessions of changed chunkservers, a slice of them per round.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>

#include "common/ids.h"

namespace cairn::master {

class RoundClock;
class ServerRegistry;
class SessionRegistry;
class SessionSender;
class Timers;

class ServerAnnouncer {
 public:
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    const ServerRegistry& servers;
    SessionRegistry& sessions;
    SessionSender& to_sessions;
  };

  explicit ServerAnnouncer(const Deps& deps) : deps_(deps) {}

  // Once per round. Many changes at a time cost one message.
  void Run();

 private:
  const Deps deps_;
  uint64_t version_ = 0;  // of the registry when the last pass began
  SessionId cursor_;      // where that pass goes on; zero: it is complete
  int64_t next_ns_ = 0;
};

}  // namespace cairn::master
