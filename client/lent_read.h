// Saves a read its copy, for a caller that only passes the bytes on. While this object exists, its thread's
// reads into `buffer` may leave verified bytes where they were received.
//
//   LentRead lent(buffer);
//   got = client.Read(handle, offset, buffer);    // may be repeated; the last one counts
//   writev(fd, lent.Parts(got));
//
// It keeps whole fetches alive outside the read budget, so few may wait for a slow consumer.
//
// Thread-safety: of its thread.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <span>
#include <vector>

#include "common/net/shared_bytes.h"

namespace cairn::client {

class LentRead {
 public:
  explicit LentRead(std::span<std::byte> buffer);
  ~LentRead();
  LentRead(const LentRead&) = delete;
  LentRead& operator=(const LentRead&) = delete;

  // The first `length` bytes of the result. Precondition: no fewer than the read returned.
  std::vector<iovec> Parts(size_t length) const;

  // For the reader. An attempt to fill `buffer` begins: forgets what earlier ones delivered.
  static void Restart(std::span<const std::byte> buffer);
  // Lends `bytes`, or copies them to `out`. An attempt delivers in ascending order.
  static void Deliver(net::SharedBytes bytes, std::byte* out);

 private:
  struct Piece {
    size_t offset = 0;  // in buffer_
    net::SharedBytes bytes;
  };

  static LentRead* Covering(const std::byte* address);

  const std::span<std::byte> buffer_;
  std::vector<Piece> pieces_;
};

}  // namespace cairn::client
