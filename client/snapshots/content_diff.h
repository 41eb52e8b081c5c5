// Finds the 4 KiB blocks in which a file differs between two snapshots. It reads only ranges that the master
// reports as different, and skips holes. Blocks of zeros count as holes.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "client/snapshots/volume_session.h"

namespace cairn::client {

struct ContentRange {
  uint64_t offset = 0;
  uint64_t length = 0;
  std::string bytes;  // empty: a hole
};

// Takes the remaining differences below `reached`: at most 1 MiB of data, and perhaps none.
using DifferenceVisitor = std::function<Status(std::vector<ContentRange> ranges, uint64_t reached)>;

Status DiffContent(const VolumeSession& source, const proto::InodeChange& change, uint64_t from_offset,
                   const DifferenceVisitor& visit);

// Puts the file's name before an error.
Status AboutFile(const Status& status, const proto::InodeImage& image);

}  // namespace cairn::client
