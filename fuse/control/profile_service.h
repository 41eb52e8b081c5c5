// Sends a mount's calls to `cairn mount profile`, as lines of JSON in messages of up to 64 KiB. Only root and
// the mount's own user may connect. A reader that falls behind loses calls, and never slows the mount.
//
// Thread-safety: one thread.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/ids.h"
#include "common/net/local_socket.h"
#include "fuse/control/call_recorder.h"

namespace cairn::fuse {

class FileSystem;

class ProfileService {
 public:
  explicit ProfileService(FileSystem& fs);

  const Uuid& name() const { return name_; }
  int listener() const { return listener_.fd(); }
  bool active() const { return !readers_.empty(); }
  // Call when the listener is readable, and often while active. Blocks for a fraction of a second at most.
  void Serve();

 private:
  struct Reader {
    net::Socket socket;
    uint64_t dropped = 0;  // calls that it has not been told of
  };
  struct KnownPath {
    std::string path;
    int64_t since_ns = 0;
  };

  std::string PathOf(uint64_t node);
  std::string Line(const RecordedCall& call);
  void Send(const std::string& lines, uint64_t calls);

  FileSystem& fs_;
  const Uuid name_ = Uuid::Random();
  net::Socket listener_;
  std::vector<Reader> readers_;
  std::unordered_map<uint64_t, KnownPath> paths_;  // by node
  int64_t ask_until_ns_ = 0;                       // the master is not asked for paths beyond it
};

}  // namespace cairn::fuse
