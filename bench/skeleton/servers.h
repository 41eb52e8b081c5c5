// The servers of the skeleton: a master and three replicas, each a process behind a loopback connection that copies what arrives to a
// log file, syncs it when told to, and answers. They look at nothing, and nothing is ever read back.
//
// Thread-safety: none. An error of the system ends the process with a message.
#pragma once

#include <poll.h>

#include <array>
#include <cstdint>
#include <functional>
#include <list>
#include <string>
#include <string_view>

namespace cairn::skeleton {

[[noreturn]] void Die(const std::string& what);

class Servers {
 public:
  static constexpr size_t kCount = 4;
  static constexpr size_t kMaxPayloadBytes = 1 << 20;
  enum class Sync : uint32_t { kNo, kYes };
  // How many messages the master, and two of the three replicas, must have answered.
  struct Answered {
    uint64_t master = 0;
    uint64_t quorum = 0;
  };

  // Forks them, with their logs in `directory`. They end with this process.
  explicit Servers(const std::string& directory);

  // Queue a message and return its number, for Answered. Of a longer payload kMaxPayloadBytes are sent.
  uint64_t ToMaster(Sync sync);
  uint64_t ToReplicas(std::string_view payload, Sync sync);
  // Runs `then` when they have answered; at once if they have.
  void After(Answered needed, std::function<void()> then);

  void SendQueued();
  // Fills in kCount entries for poll(2), and takes the answers that it told of.
  void Watch(pollfd* entries) const;
  void Receive(const pollfd* entries);

 private:
  struct Link {
    int socket = -1;
    uint64_t answered = 0;
  };
  struct Waiter {
    Answered needed;
    std::function<void()> then;
  };
  bool Has(Answered needed) const;

  std::array<Link, kCount> links_;  // the master is the first
  std::string for_master_, for_replicas_;
  Answered queued_;
  std::list<Waiter> waiters_;
};

}  // namespace cairn::skeleton
