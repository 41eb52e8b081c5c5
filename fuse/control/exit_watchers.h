// Tells `cairn umount` how the mount's last write-back went. umount(2) cannot: the kernel waits for a FUSE
// process only on block devices and virtiofs (fuse_conn_destroy).
//
// A watcher connects to the local socket name() before it unmounts. It receives one message, kWrittenBack or
// the text of an error, and the connection ends when this process does.
//
// Thread-safety: any thread.
#pragma once

#include <string_view>
#include <vector>

#include "common/ids.h"
#include "common/mutex.h"
#include "common/net/socket.h"
#include "common/status.h"

namespace cairn::fuse {

class ExitWatchers {
 public:
  static constexpr std::string_view kWrittenBack = "ok";
  static constexpr size_t kMaxMessageBytes = 4096;

  ExitWatchers();

  const Uuid& name() const { return name_; }
  // Takes pending connections and drops those whose watcher has left. Never blocks.
  void Accept();
  // Call once, shortly before the process exits.
  void Report(const Status& written_back);

 private:
  static constexpr int kMaxWatchers = 64;

  const Uuid name_ = Uuid::Random();
  net::Socket listener_;

  Mutex mu_;
  std::vector<net::Socket> watchers_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
