// Waits until a mount's process has written back and ended; see fuse/control/exit_watchers.h for its side.
//
//   const MountExit exit(device);
//   unmount;
//   const Status written_back = exit.Await();
//
// Thread-safety: one thread.
#pragma once

#include <string>

#include "common/net/socket.h"
#include "common/status.h"

namespace cairn::cli {

class MountExit {
 public:
  // `device`: "0:53". Construct while it is still mounted, or Await may miss the outcome.
  explicit MountExit(std::string device);

  // Waits for as long as the process answers; its own write timeout bounds that. An error says why the
  // write-back failed or could not be awaited.
  Status Await() const;

 private:
  const std::string device_;
  const Result<net::Socket> socket_;
};

}  // namespace cairn::cli
