// The outer layer of a backup stream: compressed blocks with checksums (docs/reference/formats.md).
//
// Thread-safety: none.
#pragma once

#include <openssl/types.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "common/status.h"

namespace cairn::client {

inline constexpr size_t kMaxStreamBlockBytes = 32 << 20;

using StreamOutput = std::function<Status(std::span<const std::byte>)>;
// Fills the buffer, unless the input ends.
using StreamInput = std::function<Result<size_t>(std::span<std::byte>)>;

// The length and SHA-256 of the bytes so far.
class StreamDigest {
 public:
  StreamDigest();
  void Add(std::string_view bytes);
  std::string Value() const;
  uint64_t bytes() const { return bytes_; }

 private:
  using State = std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)>;
  State state_;
  uint64_t bytes_ = 0;
};

class BlockWriter {
 public:
  explicit BlockWriter(StreamOutput output) : output_(std::move(output)) {}

  Status Begin();
  // `content` is not empty.
  Status Write(std::string_view content);
  Status End();
  uint64_t bytes() const { return digest_.bytes(); }

 private:
  Status WriteBlock(std::string_view stored, size_t content_bytes);
  Status Put(std::string_view bytes);

  StreamOutput output_;
  StreamDigest digest_;
  std::string stored_;
};

class BlockReader {
 public:
  explicit BlockReader(StreamInput input) : input_(std::move(input)) {}

  Status Begin();
  // The verified content of the next block, valid until the next call. Empty at the verified end of the
  // input.
  Result<std::string_view> Next();
  uint64_t bytes() const { return digest_.bytes(); }
  // kCorrupt, naming the latest block.
  Status Damaged(std::string_view why) const;

 private:
  Status Take(size_t bytes, std::string* into);

  StreamInput input_;
  StreamDigest digest_;
  uint64_t block_offset_ = 0;
  std::string stored_;
  std::string content_;
};

}  // namespace cairn::client
