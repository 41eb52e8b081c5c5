// Tells systemd when a daemon serves, and until then what it waits for (sd_notify(3), without libsystemd).
//
// Network mounts and logins are ordered after the servers' units. So a daemon that lacks a disk, a master or
// a quorum counts as started after a while, and `systemctl status` goes on showing the reason.
//
// Thread-safety: `obstacle` runs in a thread of this object, until it is destroyed.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "common/daemon.h"
#include "common/periodic_threads.h"

namespace cairn {

class Readiness {
 public:
  // `obstacle` is empty while the daemon serves. Does nothing without NOTIFY_SOCKET.
  Readiness(std::chrono::seconds patience, std::function<std::string()> obstacle);

  // Covers the wait for disks and their loading. Null for a daemon that is going to fork.
  static std::unique_ptr<Readiness> WhileLoading(const DaemonOptions& daemon);

 private:
  PeriodicThreads thread_;
};

}  // namespace cairn
