// Decodes a body in the aws-chunked encoding:
//
//   body    = *chunk last-chunk [NAME ":" VALUE CRLF ["x-amz-trailer-signature:" SIGNATURE CRLF]] CRLF
//   chunk   = HEX-LENGTH [";chunk-signature=" SIGNATURE] CRLF bytes CRLF
//
// Bytes are handed on before their chunk is verified, so they count only once Read has returned 0.
//
// Thread-safety: one thread.
#pragma once

#include <optional>

#include "s3/wire/digests.h"
#include "s3/wire/signature.h"

namespace cairn::s3 {

class AwsChunks {
 public:
  // Without `chain` the chunks are unsigned. `trailer_name` is empty if none was announced.
  AwsChunks(BodySource source, std::optional<SignatureChain> chain, std::string trailer_name)
      : source_(std::move(source)), chain_(std::move(chain)), trailer_name_(std::move(trailer_name)) {}

  // As BodySource.
  Result<size_t> Read(std::span<char> buffer);
  const std::string& trailer_value() const { return trailer_value_; }

 private:
  // nullopt at the end of the body.
  Result<std::optional<std::string>> ReadLine();
  Status BeginChunk();
  Status CheckChunk();
  Status ReadTrailer();

  BodySource source_;
  std::optional<SignatureChain> chain_;
  std::string trailer_name_;
  std::string trailer_value_;
  std::string signature_;  // of this chunk
  Digest hash_{proto::CHECKSUM_NONE};
  uint64_t left_bytes_ = 0;
  bool ended_ = false;
};

}  // namespace cairn::s3
