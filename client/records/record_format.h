// The bytes of a record file (docs/reference/formats.md). Checksums cover the position in the file, so a
// frame that is quoted inside a record, or moved, is not mistaken for a record.
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::client {

inline constexpr std::string_view kRecordMagic = "\211CR1";
inline constexpr size_t kRecordHeadBytes = 28;
// An end mark closes each frame, and padding consists of them. Frames are aligned to its size.
inline constexpr size_t kEndMarkBytes = 8;

constexpr size_t RecordFrameBytes(size_t payload_bytes) {
  return (kRecordHeadBytes + payload_bytes + 2 * kEndMarkBytes - 1) / kEndMarkBytes * kEndMarkBytes;
}

struct RecordContent {
  uint64_t producer = 0;
  uint64_t sequence = 0;
  std::string_view payload;  // at most kMaxRecordBytes
};

// These add to `out` the bytes that belong at the aligned file position `offset`.
void EncodeRecordFrame(uint64_t offset, const RecordContent& content, std::string* out);
void EncodeRecordPadding(uint64_t offset, size_t length, std::string* out);
// It has the size of an end mark but is none, so that older writers refuse the file too.
std::string RecordSeal(uint64_t offset);

struct RecordFrame {
  enum class Kind : uint8_t { kRecord, kPadding, kSeal, kIncomplete, kDamaged };
  Kind kind = Kind::kDamaged;
  size_t length = 0;      // of a record's frame, or of padding
  RecordContent content;  // points into the input
};

// The first frame of `bytes`, which were read at `offset`.
RecordFrame DecodeRecordFrame(uint64_t offset, std::string_view bytes);
bool StartsWithRecordHead(uint64_t offset, std::string_view bytes);
bool StartsWithEndMark(uint64_t offset, std::string_view bytes);

}  // namespace cairn::client
