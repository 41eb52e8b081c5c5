// Sends large payloads of requests without copying them: the socket gets references to their pages, through a pipe (vmsplice(2),
// splice(2); docs/design/client.md).
//
//   if (sender.Hold(request_id, payload)) {
//     while (some of it is left) sender.Send(socket, what is left);
//   }
//   sender.Release(request_id);   // the answer is here, so the peer has read all of it
//
// The kernel reads the pages whenever it likes until the peer has them, so a buffer that was used again before would put other bytes on
// the wire. What is still held when the sender goes is therefore never used again (BufferPool::Retire).
//
// Thread-safety: one thread at a time.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <span>
#include <unordered_map>

#include "common/net/shared_bytes.h"
#include "common/net/socket.h"

namespace cairn::net {

class ZeroCopySender {
 public:
  static constexpr size_t kMinBytes = 256u << 10;  // below it the further system calls cost as much as the copy
  static constexpr size_t kMaxHeld = 64;           // a peer that reads and does not answer keeps no more buffers

  ZeroCopySender() = default;
  ~ZeroCopySender();
  ZeroCopySender(const ZeroCopySender&) = delete;
  ZeroCopySender& operator=(const ZeroCopySender&) = delete;

  // False: this payload has to be copied.
  bool Hold(uint64_t request_id, const SharedBytes& payload);
  // As send(2) with MSG_NOSIGNAL on a non-blocking socket; copies where the system offers nothing better. Nothing else may be sent on the
  // socket until all of `rest` is gone.
  ssize_t Send(const Socket& socket, std::span<const std::byte> rest);
  // Nothing for an id that is not held.
  void Release(uint64_t request_id);

 private:
  bool OpenPipe();

  std::unordered_map<uint64_t, SharedBytes> held_;
  // Open only while something is held: a user's pipes have a common limit (pipe(7)).
  Socket pipe_out_;
  Socket pipe_in_;
  size_t in_pipe_bytes_ = 0;  // the first ones of what is left to send
};

}  // namespace cairn::net
