#include "client/records/record_format.h"

#include <span>

#include "client/records/record_files.h"
#include "common/checksum.h"

namespace cairn::client {
namespace {

constexpr std::string_view kRecordPaddingTag = "\211PAD";
constexpr std::string_view kRecordSealTag = "\211END";
constexpr size_t kRecordCheckBytes = sizeof(uint32_t);

template <typename Integer>
void PutRecordField(Integer value, std::string* out) {
  for (size_t i = 0; i < sizeof value; ++i) out->push_back(static_cast<char>(value >> (8 * i)));
}

template <typename Integer>
Integer TakeRecordField(std::string_view* bytes) {
  Integer value = 0;
  for (size_t i = 0; i < sizeof value; ++i) value |= Integer{static_cast<uint8_t>((*bytes)[i])} << (8 * i);
  bytes->remove_prefix(sizeof value);
  return value;
}

// Never 0, so that zeros are invalid at every position.
uint32_t RecordCheck(uint64_t offset, std::string_view bytes) {
  std::string position;
  PutRecordField(offset, &position);
  const uint32_t crc =
      ExtendCrc32c(Crc32c(std::as_bytes(std::span(position))), std::as_bytes(std::span(bytes)));
  return crc == 0 ? 1 : crc;
}

// Adds the check of the last `length` bytes of `out`, which belong at `offset`.
void PutRecordCheck(uint64_t offset, size_t length, std::string* out) {
  PutRecordField(RecordCheck(offset, std::string_view(*out).substr(out->size() - length)), out);
}

// Whether the first `length` bytes are followed by their check.
bool HasRecordCheck(uint64_t offset, std::string_view bytes, size_t length) {
  if (offset % kEndMarkBytes != 0 || bytes.size() < length + kRecordCheckBytes) return false;
  std::string_view check = bytes.substr(length);
  return TakeRecordField<uint32_t>(&check) == RecordCheck(offset, bytes.substr(0, length));
}

// A CRC over bytes followed by their own CRC is a constant. The head's check is therefore left out: otherwise
// the tag would not depend on the head, and could not tell equal payloads of two producers apart.
uint32_t RecordTag(std::string_view frame_without_mark) {
  const auto bytes = std::as_bytes(std::span(frame_without_mark));
  return ExtendCrc32c(Crc32c(bytes.first(kRecordHeadBytes - kRecordCheckBytes)),
                      bytes.subspan(kRecordHeadBytes));
}

}  // namespace

void EncodeRecordFrame(uint64_t offset, const RecordContent& content, std::string* out) {
  const size_t begin = out->size();
  const size_t mark_at = RecordFrameBytes(content.payload.size()) - kEndMarkBytes;
  out->append(kRecordMagic);
  PutRecordField(static_cast<uint32_t>(content.payload.size()), out);
  PutRecordField(content.producer, out);
  PutRecordField(content.sequence, out);
  PutRecordCheck(offset, kRecordHeadBytes - kRecordCheckBytes, out);
  out->append(content.payload);
  out->resize(begin + mark_at);
  PutRecordField(RecordTag(std::string_view(*out).substr(begin)), out);
  PutRecordCheck(offset + mark_at, kEndMarkBytes - kRecordCheckBytes, out);
}

void EncodeRecordPadding(uint64_t offset, size_t length, std::string* out) {
  for (size_t at = 0; at < length; at += kEndMarkBytes) {
    out->append(kRecordPaddingTag);
    PutRecordCheck(offset + at, kRecordPaddingTag.size(), out);
  }
}

std::string RecordSeal(uint64_t offset) {
  std::string seal(kRecordSealTag);
  PutRecordField(~RecordCheck(offset, kRecordSealTag), &seal);
  return seal;
}

bool StartsWithRecordHead(uint64_t offset, std::string_view bytes) {
  return bytes.starts_with(kRecordMagic) &&
         HasRecordCheck(offset, bytes, kRecordHeadBytes - kRecordCheckBytes);
}

bool StartsWithEndMark(uint64_t offset, std::string_view bytes) {
  return HasRecordCheck(offset, bytes, kEndMarkBytes - kRecordCheckBytes);
}

RecordFrame DecodeRecordFrame(uint64_t offset, std::string_view bytes) {
  using Kind = RecordFrame::Kind;
  if (bytes.starts_with(kRecordPaddingTag) && StartsWithEndMark(offset, bytes))
    return {.kind = Kind::kPadding, .length = kEndMarkBytes};
  if (bytes.size() == kEndMarkBytes && bytes == RecordSeal(offset)) return {.kind = Kind::kSeal};
  if (bytes.size() < kRecordHeadBytes) return {.kind = Kind::kIncomplete};
  if (!StartsWithRecordHead(offset, bytes)) return {.kind = Kind::kDamaged};

  std::string_view head = bytes.substr(kRecordMagic.size());
  const auto payload_bytes = TakeRecordField<uint32_t>(&head);
  const auto producer = TakeRecordField<uint64_t>(&head);
  const auto sequence = TakeRecordField<uint64_t>(&head);
  if (payload_bytes > kMaxRecordBytes) return {.kind = Kind::kDamaged};
  const size_t length = RecordFrameBytes(payload_bytes);
  if (bytes.size() < length) return {.kind = Kind::kIncomplete};

  const size_t mark_at = length - kEndMarkBytes;
  std::string_view mark = bytes.substr(mark_at);
  if (!StartsWithEndMark(offset + mark_at, mark) ||
      TakeRecordField<uint32_t>(&mark) != RecordTag(bytes.substr(0, mark_at)))
    return {.kind = Kind::kDamaged};
  return {Kind::kRecord, length, {producer, sequence, bytes.substr(kRecordHeadBytes, payload_bytes)}};
}

}  // namespace cairn::client
