// Tells sessions when the list of chunkservers has changed.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>

namespace cairn::master {

class RoundClock;
class ServerRegistry;
class SessionRegistry;
class SessionSender;

class ServerAnnouncer {
 public:
  struct Deps {
    const RoundClock& time;
    const ServerRegistry& servers;
    SessionRegistry& sessions;
    SessionSender& to_sessions;
  };

  explicit ServerAnnouncer(const Deps& deps) : deps_(deps) {}

  // Clients hear of the servers (addresses, places, who is up) soon. Many changes at a time cost one message.
  void TellServers() { tell_servers_ = true; }
  // Once per round: sends the list if it is due.
  void Run();

 private:
  const Deps deps_;
  bool tell_servers_ = false;
  int64_t next_ns_ = 0;
};

}  // namespace cairn::master
