// The client's attributes as the structures of cairn.h.
//
// Thread-safety: pure functions.
#pragma once

#include <cairn/cairn.h>

#include "client/file_mode.h"
#include "client/types.h"

namespace cairn::library {

inline cairn_time Export(client::TimeSpec time) { return {time.seconds, time.nanos}; }

inline cairn_attributes Export(const client::Attributes& attr) {
  return {.inode = attr.inode.value(),
          .size = attr.size,
          .allocated_bytes = attr.blocks_512 * 512,
          .chunk_bytes = attr.chunk_bytes,
          .mode = TypeBits(attr.type) | attr.mode,
          .nlink = attr.nlink,
          .uid = attr.uid,
          .gid = attr.gid,
          .atime = Export(attr.atime),
          .mtime = Export(attr.mtime),
          .ctime = Export(attr.ctime),
          .btime = Export(attr.btime)};
}

}  // namespace cairn::library
