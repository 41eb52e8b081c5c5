// Takes the records of a backup stream. The sender and the stream reader produce them; the stream writer and
// the receiver consume them, so a mirror joins sender and receiver with no bytes in between.
//
// Data and Hole concern the latest inode, which has content. Their ranges ascend, and lie within its size.
//
// Thread-safety: called by one thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/status.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::client {

struct StreamTotals {
  uint64_t inodes = 0;  // made, changed or removed
  uint64_t data_bytes = 0;
};

class StreamSink {
 public:
  virtual ~StreamSink() = default;
  // `with_content`: a regular file whose size or bytes differ from the base's.
  virtual Status Inode(const proto::InodeImage& image, bool with_content) = 0;
  virtual Status Data(uint64_t offset, std::string_view bytes) = 0;
  virtual Status Hole(uint64_t offset, uint64_t length) = 0;
  // A sender that is given `position` continues after the records so far.
  virtual Status Reached(const std::string& position) { return Status::Ok(); }
};

}  // namespace cairn::client
