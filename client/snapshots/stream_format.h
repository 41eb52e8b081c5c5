// The records of a backup stream as bytes (docs/reference/formats.md).
//
// The reader guarantees what StreamSink promises. Whether the inodes form a valid tree is for the receiving
// master to decide.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "client/snapshots/stream_blocks.h"
#include "client/snapshots/stream_sink.h"

namespace cairn::client {

// Stored: do not change the values.
enum class StreamRecord : uint8_t { kHeader = 1, kInode = 2, kInodeWithContent = 3, kData = 4, kHole = 5 };

class StreamWriter final : public StreamSink {
 public:
  explicit StreamWriter(StreamOutput output) : blocks_(std::move(output)) {}

  Status Begin(const proto::StreamHeader& header);
  Status Inode(const proto::InodeImage& image, bool with_content) override;
  Status Data(uint64_t offset, std::string_view bytes) override;
  Status Hole(uint64_t offset, uint64_t length) override;
  // Without it, readers refuse the stream as cut off.
  Status End();
  uint64_t bytes() const { return blocks_.bytes(); }

 private:
  Status Add(StreamRecord type, std::string_view body, std::string_view rest_of_body = {});
  Status Flush();

  BlockWriter blocks_;
  std::string block_;
};

class StreamReader {
 public:
  explicit StreamReader(StreamInput input) : blocks_(std::move(input)) {}

  Result<proto::StreamHeader> ReadHeader();
  // Succeeds only at the verified end of the stream. The sink sees nothing of a block with a wrong checksum.
  Status ReadRecords(StreamSink& sink);
  uint64_t bytes() const { return blocks_.bytes(); }

 private:
  // Sets type_ and body_. False at the end.
  Result<bool> Next();
  Status ReadInode(StreamSink& sink);
  Status ReadRange(StreamSink& sink);

  BlockReader blocks_;
  std::string_view unread_;  // of the latest block
  StreamRecord type_ = StreamRecord::kHeader;
  std::string_view body_;
  // Where the next range may lie.
  uint64_t range_begin_ = 0;
  uint64_t range_end_ = 0;
};

}  // namespace cairn::client
