#include "s3/wire/aws_chunks.h"

#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr size_t kMaxChunkLineBytes = 256;
constexpr int kMaxTrailerLines = 8;  // clients differ in their empty lines

Status BadChunks(const std::string& what) { return Refuse(kIncompleteBody, "the aws-chunked body " + what); }

}  // namespace

Result<size_t> AwsChunks::Read(std::span<char> buffer) {
  if (left_bytes_ == 0 && !ended_) CAIRN_RETURN_IF_ERROR(BeginChunk());
  if (ended_) return size_t{0};
  CAIRN_ASSIGN_OR_RETURN(const size_t length,
                         source_(buffer.first(std::min<uint64_t>(buffer.size(), left_bytes_))));
  if (length == 0) return BadChunks("ends within a chunk");
  hash_.Add({buffer.data(), length});
  left_bytes_ -= length;
  if (left_bytes_ != 0) return length;
  CAIRN_ASSIGN_OR_RETURN(const auto rest, ReadLine());
  if (!rest || !rest->empty()) return BadChunks("has a chunk of another length than it says");
  CAIRN_RETURN_IF_ERROR(CheckChunk());
  return length;
}

Result<std::optional<std::string>> AwsChunks::ReadLine() {
  for (std::string line; line.size() < kMaxChunkLineBytes;) {
    char next = 0;
    CAIRN_ASSIGN_OR_RETURN(const size_t length, source_({&next, 1}));
    if (length == 0 && line.empty()) return std::optional<std::string>();
    if (length == 0) break;
    if (next == '\n') return std::optional(line.substr(0, line.size() - (line.ends_with('\r') ? 1 : 0)));
    line += next;
  }
  return BadChunks("has a line without an end");
}

Status AwsChunks::BeginChunk() {
  constexpr std::string_view kMark = ";chunk-signature=";
  CAIRN_ASSIGN_OR_RETURN(const auto line, ReadLine());
  if (!line) return BadChunks("lacks its last, empty chunk");
  const size_t mark = chain_ ? line->find(kMark) : line->size();
  const auto length = ParseNumber(line->substr(0, mark), 16);
  if (!length || mark == std::string::npos) return BadChunks("has the chunk header " + QuoteInput(*line));
  if (chain_) {
    signature_ = line->substr(mark + kMark.size());
    hash_ = Digest(proto::CHECKSUM_SHA256);
  }
  left_bytes_ = *length;
  if (left_bytes_ != 0) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(CheckChunk());
  CAIRN_RETURN_IF_ERROR(ReadTrailer());
  ended_ = true;
  return Status::Ok();
}

Status AwsChunks::CheckChunk() {
  return chain_ ? chain_->CheckChunk(hash_.Finish(), signature_) : Status::Ok();
}

Status AwsChunks::ReadTrailer() {
  signature_.clear();
  for (int lines = 0;; ++lines) {
    CAIRN_ASSIGN_OR_RETURN(const auto line, ReadLine());
    if (!line) break;
    if (lines == kMaxTrailerLines) return BadChunks("goes on after its last chunk");
    if (line->empty()) continue;
    const auto sides = Split(*line, ':');
    const std::string name = AsciiLower(sides.front());
    if (sides.size() != 2 || trailer_name_.empty() ||
        (name != trailer_name_ && name != "x-amz-trailer-signature"))
      return BadChunks("has a trailer that x-amz-trailer does not name");
    (name == trailer_name_ ? trailer_value_ : signature_) = Trim(sides[1]);
  }
  if (trailer_name_.empty()) return Status::Ok();
  if (trailer_value_.empty()) return BadChunks("lacks the trailer " + trailer_name_);
  if (!chain_) return Status::Ok();
  return chain_->CheckTrailer(DigestOf(proto::CHECKSUM_SHA256, trailer_name_ + ":" + trailer_value_ + "\n"),
                              signature_);
}

}  // namespace cairn::s3
