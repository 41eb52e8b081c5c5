// How a nameless file is made.
#pragma once

#include <cstdint>

namespace cairn::client {

// As in proto::CreateOp.
struct Staging {
  uint64_t max_chunk_bytes = 0;
  bool uncharged = false;
  bool want_write = true;
};

}  // namespace cairn::client
