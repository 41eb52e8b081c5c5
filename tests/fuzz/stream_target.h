// Backup streams in memory, for their tests and fuzzers.
//
// Thread-safety: stateless.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "client/snapshots/stream_format.h"

namespace cairn::fuzz {

inline client::StreamOutput OutputTo(std::vector<std::byte>* stream) {
  return [stream](std::span<const std::byte> bytes) {
    stream->insert(stream->end(), bytes.begin(), bytes.end());
    return Status::Ok();
  };
}

inline client::StreamInput InputFrom(std::span<const std::byte> stream) {
  return [stream](std::span<std::byte> buffer) mutable -> Result<size_t> {
    const size_t bytes = std::min(buffer.size(), stream.size());
    std::copy_n(stream.begin(), bytes, buffer.begin());
    stream = stream.subspan(bytes);
    return bytes;
  };
}

// Reads a stream and writes it again.
inline Result<std::vector<std::byte>> RewriteStream(std::span<const std::byte> stream) {
  std::vector<std::byte> again;
  client::StreamReader reader(InputFrom(stream));
  client::StreamWriter writer(OutputTo(&again));
  CAIRN_ASSIGN_OR_RETURN(const proto::StreamHeader header, reader.ReadHeader());
  CAIRN_RETURN_IF_ERROR(writer.Begin(header));
  CAIRN_RETURN_IF_ERROR(reader.ReadRecords(writer));
  CAIRN_RETURN_IF_ERROR(writer.End());
  return again;
}

// The uncompressed records of a valid stream.
inline std::vector<std::byte> RecordsOfStream(std::span<const std::byte> stream) {
  std::vector<std::byte> records;
  client::BlockReader reader(InputFrom(stream));
  const Status begun = reader.Begin();
  CAIRN_CHECK(begun.ok(), "the stream is valid");
  for (std::string_view block = *reader.Next(); !block.empty(); block = *reader.Next()) {
    const auto bytes = std::as_bytes(std::span(block));
    records.insert(records.end(), bytes.begin(), bytes.end());
  }
  return records;
}

// Wraps any bytes in a block with right checksums, so that they reach the parser of records.
inline std::vector<std::byte> StreamOfRecords(std::span<const std::byte> records) {
  std::vector<std::byte> stream;
  client::BlockWriter writer(OutputTo(&stream));
  const std::string_view block(reinterpret_cast<const char*>(records.data()), records.size());
  const bool written =
      writer.Begin().ok() && (block.empty() || writer.Write(block).ok()) && writer.End().ok();
  CAIRN_CHECK(written, "the records fit a block");
  return stream;
}

// Nothing: they are refused.
inline std::optional<std::vector<std::byte>> RewriteStreamRecords(std::vector<std::byte> records) {
  const auto again = RewriteStream(StreamOfRecords(records));
  if (!again.ok()) return std::nullopt;
  records = RecordsOfStream(*again);
  return records;
}

}  // namespace cairn::fuzz
