// What an administrator should try for chunks that cannot be repaired, in the order of what it gives up. The
// master's status and `cairn loss` both show it.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <vector>

#include "common/ids.h"

namespace cairn::replication {

// Servers that were not removed, and may have replicas that cannot be asked for.
struct AbsentServers {
  std::vector<ServerId> down;
  std::vector<ServerId> without_disks;  // running, but all their disks have failed or are missing
  std::vector<ServerId> short_of_disks;

  // `Server` is a proto::ServerStatus, which this library does not link.
  template <typename Server>
  void Add(const Server& server) {
    int absent = 0;
    for (const auto& disk : server.disks()) absent += disk.state() == "failed" || disk.state() == "missing";
    if (server.state() != "up") {
      down.emplace_back(server.server());
    } else if (absent > 0) {
      (absent == server.disks_size() ? without_disks : short_of_disks).emplace_back(server.server());
    }
  }
  bool empty() const { return down.empty() && without_disks.empty() && short_of_disks.empty(); }
};

// One to three steps, without numbers or full stops. The last is always `cairn loss accept`.
std::vector<std::string> LossAdvice(const AbsentServers& absent);
// For when the servers' states are not known.
std::vector<std::string> GeneralLossAdvice();

}  // namespace cairn::replication
