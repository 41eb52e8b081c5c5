// A thread's capabilities and user namespace, as /proc shows them.
//
// These are the thread's own credentials. overlayfs, the kernel's NFS server and io_uring personalities act
// with others, which /proc does not show.
//
// Thread-safety: values; the functions may be called from any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace cairn::client {

struct ThreadCredentials {
  struct Range {
    uint32_t first = 0;
    uint32_t count = 0;
  };

  // Its capabilities over an inode with this owner and group.
  uint32_t Over(uint32_t uid, uint32_t gid) const;
  // Its capabilities that hold for every inode.
  uint32_t Everywhere() const { return confined ? 0 : effective; }

  uint32_t fsuid = 0;
  uint32_t effective = 0;         // common/capabilities.h
  bool confined = false;          // it has capabilities, but in another user namespace than this process
  std::vector<Range> uids, gids;  // if confined: the ids, as this process sees them, that its namespace maps
};

// Parses /proc/TID/status. Empty if the ids or the capabilities are missing.
std::optional<ThreadCredentials> ParseThreadCredentials(const std::string& status);
// Parses /proc/TID/uid_map or gid_map into the ranges of outside ids. Stops at a malformed line.
std::vector<ThreadCredentials::Range> ParseMappedIds(const std::string& map);

// Empty if the thread is gone or hidden. FUSE reports 0 for a thread outside the mount's PID namespace.
std::optional<ThreadCredentials> ReadThreadCredentials(pid_t thread);

// The value of Caller::capabilities for this process. Inside a user namespace only root keeps any, since
// everybody can create a namespace and hold all capabilities in it.
std::optional<uint32_t> OwnCapabilities();

}  // namespace cairn::client
