// Serves `cairn mount restart` (docs/design/mount-restart.md). The command connects to the local socket
// name() and sends "restart " and perhaps a program. It gets the reason for a refusal, or the successor's
// answer. The socket also takes the requests of remount.h.
//
// The mount's status names the socket as restart_socket. The successor answers in one packet: "ok
// MILLISECONDS VERSION", a newline and the program's path.
//
// Thread-safety: construct and destroy from one thread, while the session serves.
#pragma once

#include <thread>

#include "common/net/socket.h"
#include "fuse/mount_session.h"

namespace cairn::fuse {

class Restarter {
 public:
  // `arguments` start this mount again, from any directory.
  Restarter(FileSystem& fs, MountSession& session, std::string program, std::vector<std::string> arguments);

  const Uuid& name() const { return name_; }

 private:
  void Main(const std::stop_token& stop);
  Status ServeRemount(const std::string& request, const net::Socket& asker, const std::stop_token& stop);
  // These two return only if they fail.
  Status Restart(const std::string& named, const net::Socket& asker, const std::stop_token& stop);
  Status Attempt(proto::MountHandover record, int64_t patience_ns, const std::function<bool()>& give_up);
  Status Drain(const std::function<bool()>& give_up);
  bool WaitsInKernel();

  FileSystem& fs_;
  MountSession& session_;
  const std::string program_;
  const std::vector<std::string> arguments_;
  const Uuid name_ = Uuid::Random();
  const Result<net::Socket> listener_;
  std::jthread thread_;
};

// Equal for two clients if one can resume the other's session.
std::string SessionOwner(const client::ClientStats& stats);

}  // namespace cairn::fuse
