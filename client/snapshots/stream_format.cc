#include "client/snapshots/stream_format.h"

#include <fmt/format.h>

#include "common/wire/codec.h"

namespace cairn::client {
namespace {

constexpr size_t kUsualBlockBytes = 1 << 20;
constexpr size_t kRecordHeadBytes = 5;
constexpr size_t kStreamIdBytes = 16;
constexpr size_t kMaxHeaderNameBytes = 255;

template <typename Int>
std::string LittleEndian(Int value) {
  return {reinterpret_cast<const char*>(&value), sizeof(value)};
}

bool ParseRecord(std::string_view body, google::protobuf::MessageLite* message) {
  return message->ParseFromArray(body.data(), static_cast<int>(body.size()));
}

}  // namespace

Status StreamWriter::Flush() {
  if (block_.empty()) return Status::Ok();
  Status status = blocks_.Write(block_);
  block_.clear();
  return status;
}

Status StreamWriter::Add(StreamRecord type, std::string_view body, std::string_view rest_of_body) {
  const size_t length = body.size() + rest_of_body.size();
  if (block_.size() + length > kUsualBlockBytes) CAIRN_RETURN_IF_ERROR(Flush());
  block_.append(LittleEndian(type)).append(LittleEndian(static_cast<uint32_t>(length)));
  block_.append(body).append(rest_of_body);
  return Status::Ok();
}

Status StreamWriter::Begin(const proto::StreamHeader& header) {
  CAIRN_RETURN_IF_ERROR(blocks_.Begin());
  CAIRN_RETURN_IF_ERROR(Add(StreamRecord::kHeader, header.SerializeAsString()));
  return Flush();  // so that a receiver can refuse at once
}

Status StreamWriter::Inode(const proto::InodeImage& image, bool with_content) {
  return Add(with_content ? StreamRecord::kInodeWithContent : StreamRecord::kInode,
             image.SerializeAsString());
}

Status StreamWriter::Data(uint64_t offset, std::string_view bytes) {
  return Add(StreamRecord::kData, LittleEndian(offset), bytes);
}

Status StreamWriter::Hole(uint64_t offset, uint64_t length) {
  return Add(StreamRecord::kHole, LittleEndian(offset), LittleEndian(length));
}

Status StreamWriter::End() {
  CAIRN_RETURN_IF_ERROR(Flush());
  return blocks_.End();
}

Result<bool> StreamReader::Next() {
  if (unread_.empty()) {
    CAIRN_ASSIGN_OR_RETURN(unread_, blocks_.Next());
    if (unread_.empty()) return false;
  }
  wire::Reader head(std::as_bytes(std::span(unread_)), "record");
  type_ = static_cast<StreamRecord>(head.Get<uint8_t>());
  const size_t length = head.Get<uint32_t>();
  if (head.failed() || length > unread_.size() - kRecordHeadBytes)
    return blocks_.Damaged("a record runs past its end");
  body_ = unread_.substr(kRecordHeadBytes, length);
  unread_.remove_prefix(kRecordHeadBytes + length);
  return true;
}

Result<proto::StreamHeader> StreamReader::ReadHeader() {
  CAIRN_RETURN_IF_ERROR(blocks_.Begin());
  CAIRN_ASSIGN_OR_RETURN(const bool found, Next());
  if (!found || type_ != StreamRecord::kHeader) return blocks_.Damaged("the header is missing");
  proto::StreamHeader header;
  if (!ParseRecord(body_, &header) || header.guid().size() != kStreamIdBytes ||
      (!header.base_guid().empty() && header.base_guid().size() != kStreamIdBytes) ||
      header.name().size() > kMaxHeaderNameBytes || header.base_name().size() > kMaxHeaderNameBytes)
    return blocks_.Damaged("the header is invalid");
  return header;
}

Status StreamReader::ReadInode(StreamSink& sink) {
  proto::InodeImage image;
  if (!ParseRecord(body_, &image) || image.key().size() != kStreamIdBytes || image.size() > INT64_MAX)
    return blocks_.Damaged("an inode record is invalid");
  const bool with_content = type_ == StreamRecord::kInodeWithContent;
  if (with_content && (image.removed() || image.type() != proto::REGULAR))
    return blocks_.Damaged("an inode with content is no regular file");
  range_begin_ = 0;
  range_end_ = with_content ? image.size() : 0;
  return sink.Inode(image, with_content);
}

Status StreamReader::ReadRange(StreamSink& sink) {
  const bool hole = type_ == StreamRecord::kHole;
  wire::Reader fields(std::as_bytes(std::span(body_)), "range");
  const auto offset = fields.Get<uint64_t>();
  const uint64_t length = hole ? fields.Get<uint64_t>() : body_.size() - sizeof(offset);
  if (fields.failed() || length == 0 || (hole && !fields.Finish().ok()))
    return blocks_.Damaged("a range record has the wrong length");
  if (offset < range_begin_ || offset > range_end_ || length > range_end_ - offset) {
    return blocks_.Damaged(
        fmt::format("{} bytes at offset {} are out of order or outside their file", length, offset));
  }
  range_begin_ = offset + length;
  return hole ? sink.Hole(offset, length) : sink.Data(offset, body_.substr(sizeof(offset)));
}

Status StreamReader::ReadRecords(StreamSink& sink) {
  for (;;) {
    CAIRN_ASSIGN_OR_RETURN(const bool found, Next());
    if (!found) return Status::Ok();
    switch (type_) {
      case StreamRecord::kInode:
      case StreamRecord::kInodeWithContent:
        CAIRN_RETURN_IF_ERROR(ReadInode(sink));
        break;
      case StreamRecord::kData:
      case StreamRecord::kHole:
        CAIRN_RETURN_IF_ERROR(ReadRange(sink));
        break;
      default:
        return blocks_.Damaged(fmt::format("a record of type {} is not expected", static_cast<int>(type_)));
    }
  }
}

}  // namespace cairn::client
