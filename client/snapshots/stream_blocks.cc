#include "client/snapshots/stream_blocks.h"

#include <fmt/format.h>
#include <openssl/evp.h>
#include <zstd.h>

#include "common/checksum.h"
#include "common/wire/codec.h"

namespace cairn::client {
namespace {

constexpr std::string_view kStreamMagic = "CAIRNSNP";
constexpr uint32_t kStreamVersion = 1;
constexpr size_t kStreamDigestBytes = 32;
constexpr size_t kMaxStoredBytes = kMaxStreamBlockBytes + (1 << 20);
constexpr int kZstdLevel = 3;

std::string EncodeU32(size_t value) {
  const auto narrow = static_cast<uint32_t>(value);
  return {reinterpret_cast<const char*>(&narrow), sizeof(narrow)};
}

// The lengths have their own checksum, so that a damaged one is not reported as a cut stream.
std::string EncodeBlockHead(size_t stored_bytes, size_t content_bytes) {
  const std::string lengths = EncodeU32(stored_bytes) + EncodeU32(content_bytes);
  return lengths + EncodeU32(Crc32c(std::as_bytes(std::span(lengths))));
}

// Tapes fill their last block with zeros.
Result<bool> OnlyPaddingFollows(const StreamInput& input) {
  for (std::string rest(4096, '\0'); rest.find_first_not_of('\0') == std::string::npos;) {
    CAIRN_ASSIGN_OR_RETURN(const size_t got, input(std::as_writable_bytes(std::span(rest))));
    if (got == 0) return true;
  }
  return false;
}

}  // namespace

StreamDigest::StreamDigest() : state_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  const bool made = state_ && EVP_DigestInit_ex(state_.get(), EVP_sha256(), nullptr) == 1;
  CAIRN_CHECK(made, "OpenSSL has no SHA-256");
}

void StreamDigest::Add(std::string_view bytes) {
  const bool added = EVP_DigestUpdate(state_.get(), bytes.data(), bytes.size()) == 1;
  CAIRN_CHECK(added, "SHA-256 failed");
  bytes_ += bytes.size();
}

std::string StreamDigest::Value() const {
  const State copy(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  std::string value(kStreamDigestBytes, '\0');
  const bool done =
      copy && EVP_MD_CTX_copy_ex(copy.get(), state_.get()) == 1 &&
      EVP_DigestFinal_ex(copy.get(), reinterpret_cast<unsigned char*>(value.data()), nullptr) == 1;
  CAIRN_CHECK(done, "SHA-256 failed");
  return value;
}

Status BlockWriter::Put(std::string_view bytes) {
  digest_.Add(bytes);
  return output_(std::as_bytes(std::span(bytes)));
}

Status BlockWriter::Begin() { return Put(std::string(kStreamMagic) + EncodeU32(kStreamVersion)); }

Status BlockWriter::WriteBlock(std::string_view stored, size_t content_bytes) {
  CAIRN_RETURN_IF_ERROR(Put(EncodeBlockHead(stored.size(), content_bytes)));
  CAIRN_RETURN_IF_ERROR(Put(stored));
  return Put(digest_.Value());
}

Status BlockWriter::Write(std::string_view content) {
  if (content.size() > kMaxStreamBlockBytes) {
    return {StatusCode::kArgumentTooBig, fmt::format("a record of {} bytes exceeds a stream's limit of {}",
                                                     content.size(), kMaxStreamBlockBytes)};
  }
  stored_.resize(ZSTD_compressBound(content.size()));
  const size_t size =
      ZSTD_compress(stored_.data(), stored_.size(), content.data(), content.size(), kZstdLevel);
  if (ZSTD_isError(size) != 0)
    return {StatusCode::kIoError, fmt::format("compressing the stream: {}", ZSTD_getErrorName(size))};
  return WriteBlock(std::string_view(stored_).substr(0, size), content.size());
}

Status BlockWriter::End() { return WriteBlock("", 0); }

Status BlockReader::Damaged(std::string_view why) const {
  return {StatusCode::kCorrupt,
          fmt::format("the stream is damaged in the block at byte {}: {}; use another copy, or send it again",
                      block_offset_, why)};
}

Status BlockReader::Take(size_t bytes, std::string* into) {
  into->resize(bytes);
  CAIRN_ASSIGN_OR_RETURN(const size_t got, input_(std::as_writable_bytes(std::span(*into))));
  into->resize(got);
  digest_.Add(*into);
  if (got == bytes) return Status::Ok();
  if (digest_.bytes() == 0)
    return {StatusCode::kCorrupt, "the stream is empty; check that the sender succeeded"};
  return {StatusCode::kCorrupt,
          fmt::format("the stream is cut off after {} bytes; check that it was sent and copied completely",
                      digest_.bytes())};
}

Status BlockReader::Begin() {
  Status magic = Take(kStreamMagic.size(), &stored_);
  if (bytes() != 0 && !kStreamMagic.starts_with(stored_)) {
    return {StatusCode::kMalformed,
            "not a stream of `cairn snapshot send`; if it was encrypted or packed, undo that first"};
  }
  if (!magic.ok()) return magic;
  CAIRN_RETURN_IF_ERROR(Take(sizeof(uint32_t), &stored_));
  const auto version = wire::Reader(std::as_bytes(std::span(stored_)), "version").Get<uint32_t>();
  if (version == kStreamVersion) return Status::Ok();
  return {StatusCode::kVersionMismatch, fmt::format("the stream has format version {}, and this program "
                                                    "reads version {}; it is damaged, or needs a newer Cairn",
                                                    version, kStreamVersion)};
}

Result<std::string_view> BlockReader::Next() {
  block_offset_ = bytes();
  std::string head;
  CAIRN_RETURN_IF_ERROR(Take(3 * sizeof(uint32_t), &head));
  wire::Reader lengths(std::as_bytes(std::span(head)), "block");
  const size_t stored_bytes = lengths.Get<uint32_t>();
  const size_t content_bytes = lengths.Get<uint32_t>();
  if (head != EncodeBlockHead(stored_bytes, content_bytes))
    return Damaged("the checksum of its lengths is wrong");
  if (stored_bytes > kMaxStoredBytes || content_bytes > kMaxStreamBlockBytes ||
      (stored_bytes == 0) != (content_bytes == 0))
    return Damaged("its lengths are out of range");

  CAIRN_RETURN_IF_ERROR(Take(stored_bytes, &stored_));
  const std::string expected = digest_.Value();
  std::string found;
  CAIRN_RETURN_IF_ERROR(Take(kStreamDigestBytes, &found));
  if (found != expected) return Damaged("its checksum is wrong");

  if (content_bytes == 0) {
    CAIRN_ASSIGN_OR_RETURN(const bool ends, OnlyPaddingFollows(input_));
    if (ends) return std::string_view();
    return Status(StatusCode::kMalformed, fmt::format("more data follows the stream's end at byte {0}; "
                                                      "receive one stream at a time, as with `head -c {0}`",
                                                      bytes()));
  }
  content_.resize(content_bytes);
  if (ZSTD_decompress(content_.data(), content_bytes, stored_.data(), stored_bytes) != content_bytes)
    return Damaged("it does not decompress to its length");
  return std::string_view(content_);
}

}  // namespace cairn::client
