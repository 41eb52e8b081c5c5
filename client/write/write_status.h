// What the write pipeline reports to the owner of the file.
//
// Thread-safety: plain values.
#pragma once

#include <cstdint>

#include "common/status.h"

namespace cairn::client {

// The latest failure of write-behind. An open handle remembers `number` and reports `status` once when it has
// grown.
struct WriteError {
  uint64_t number = 0;  // failures so far
  Status status;
  uint64_t losses = 0;  // those of them that lost changes for good; after the others the data is retried
  int64_t lost_ns = 0;  // when the latest of those was noticed
};

struct IdleSeals {
  bool closed =
      false;  // nothing written under the lease is open any more: giving it back needs no chunkserver
  bool to_tell = false;     // there are seals that the master was not told about
  bool failed = false;      // something cannot be written, and whoever wrote it was told
  bool unfinished = false;  // a FlushAndSeal failed: the next one may have to wait, closed or not
};

}  // namespace cairn::client
