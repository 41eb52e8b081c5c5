// The content of a request, checked against every length, digest and signature that came with it.
//
// Thread-safety: one thread.
#pragma once

#include "s3/wire/aws_chunks.h"
#include "s3/wire/errors.h"

namespace cairn::s3 {

struct StatedChecksum {
  ChecksumKind kind = proto::CHECKSUM_NONE;
  std::string text;  // in base64; empty if it follows in a trailer, or only the algorithm is named
};
Result<StatedChecksum> ChecksumInHeaders(const Request& request);

class Payload {
 public:
  struct Options {
    uint64_t max_bytes = 0;
    Error too_large = kEntityTooLarge;
    StatedChecksum checksum;
    ChecksumKind kept_kind = proto::CHECKSUM_NONE;  // for the tag, if not that of `checksum`
  };
  // Reads nothing yet.
  static Result<Payload> Open(const Request& request, const SignatureChain& chain, BodySource source,
                              const Options& options);

  // If the request states it.
  std::optional<uint64_t> length() const { return length_; }
  // Fills the buffer unless the content ends. Once ended(), all of it is verified and tag() is valid.
  Result<size_t> Read(std::span<char> buffer);
  bool ended() const { return ended_; }
  const proto::ContentTag& tag() const { return tag_; }

 private:
  explicit Payload(const Options& options);
  Status ChooseFraming(const Request& request, const SignatureChain& chain);
  Status CheckLength(uint64_t bytes) const;
  Status Finish();

  Options options_;
  BodySource source_;
  std::optional<AwsChunks> chunks_;
  std::optional<uint64_t> length_;
  std::string stated_md5_;
  std::string stated_sha256_;  // in hex
  Digest md5_{proto::CHECKSUM_MD5};
  Digest sha256_{proto::CHECKSUM_NONE};
  Digest checksum_;
  Digest kept_;
  uint64_t read_bytes_ = 0;
  bool ended_ = false;
  proto::ContentTag tag_;
};

}  // namespace cairn::s3
