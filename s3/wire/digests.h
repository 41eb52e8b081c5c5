// The checksums that S3 clients send. Digests are raw bytes; CRCs are big-endian.
//
// Thread-safety: one thread per Digest.
#pragma once

#include <openssl/types.h>

#include <array>
#include <memory>
#include <string>
#include <string_view>

#include "common/status.h"
#include "proto/cairn/objects.pb.h"
#include "s3/wire/hash_thread.h"

namespace cairn::s3 {

using proto::ChecksumKind;

std::string ChecksumName(ChecksumKind kind);    // "CRC32C"
std::string ChecksumHeader(ChecksumKind kind);  // "x-amz-checksum-crc32c"
// In either case. An empty name is CHECKSUM_NONE.
Result<ChecksumKind> ParseChecksumName(std::string_view name);
bool IsCrc(ChecksumKind kind);

class Digest {
 public:
  explicit Digest(ChecksumKind kind);
  void Add(std::string_view bytes);
  // Once. Empty for CHECKSUM_NONE.
  std::string Finish();

 private:
  void AddToHash(std::string_view bytes);

  ChecksumKind kind_;
  uint64_t crc_ = 0;
  std::shared_ptr<EVP_MD_CTX> hash_;  // only thread_ uses it while there is one
  uint64_t own_bytes_ = 0;            // hashed here since the last attempt to start that
  std::unique_ptr<HashThread> thread_;
};

std::string DigestOf(ChecksumKind kind, std::string_view bytes);
// The CRC of two texts in a row, from theirs.
std::string CombineCrcs(ChecksumKind kind, std::string_view first, std::string_view second,
                        uint64_t second_bytes);

}  // namespace cairn::s3
