// The header and the frames of an erasure-coded chunk (docs/reference/formats.md).
//
// Thread-safety: a StripeIndex is constant; the other classes need one thread at a time.
#pragma once

#include <openssl/evp.h>
#include <zstd.h>

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "common/replication/fragments.h"
#include "common/wire/messages.h"
#include "proto/cairn/cold.pb.h"

namespace cairn {

using ByteSpan = std::span<const std::byte>;

// SHA-256, cut to 16 bytes.
class ShortHash {
 public:
  static constexpr size_t kBytes = 16;
  ShortHash();
  ShortHash& Add(ByteSpan bytes);
  std::string Finish();

 private:
  std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context_{EVP_MD_CTX_new(), EVP_MD_CTX_free};
};

inline uint32_t FragmentsOf(const proto::Stripe& stripe) {
  return stripe.data_fragments() + stripe.parity_fragments();
}
inline uint64_t RowsOf(const proto::Stripe& stripe) {
  return RowsIn(stripe.payload_bytes(), stripe.data_fragments());
}
inline uint64_t OffsetOfRow(const proto::Stripe& stripe, uint64_t row) {
  return FragmentHeaderBytes(stripe.length()) + row * kCellBytes;
}
// It has room for a payload that does not shrink, so that it is known beforehand. The rest is a hole.
inline uint64_t FragmentLength(const proto::Stripe& stripe) {
  return OffsetOfRow(stripe, RowsIn(stripe.length(), stripe.data_fragments()));
}
// Checks the code and the length.
Status CheckShape(const proto::Stripe& stripe);
bool AllZeros(ByteSpan bytes);
// Of whole blocks from `offset` on; the last may be short.
std::vector<uint32_t> StoredChecksums(ChunkId chunk, uint64_t offset, ByteSpan bytes);

class StripeIndex {
 public:
  static wire::Bytes Serialize(const proto::StripeIndex& index);
  // How much Parse needs, from a header's first block.
  static Result<uint32_t> BytesOf(ByteSpan first_block);
  static Result<StripeIndex> Parse(ByteSpan header);

  const proto::StripeIndex& stored() const { return stored_; }
  const proto::Stripe& stripe() const { return stored_.stripe(); }
  uint64_t frames() const { return offsets_.size() - 1; }
  // In the payload. `frame` may be frames().
  uint64_t OffsetOf(uint64_t frame) const { return offsets_[frame]; }
  wire::ExtentsReply ExtentsFrom(uint64_t offset) const;

 private:
  proto::StripeIndex stored_;
  std::vector<uint64_t> offsets_{0};
};

class FrameCodec {
 public:
  // Appends a frame of kFrameBytes to both.
  void Pack(ByteSpan frame, proto::StripeIndex* index, wire::Bytes* payload);
  // Fills kFrameBytes. False if `stored` is not what the index describes.
  bool Unpack(const StripeIndex& index, uint64_t frame, ByteSpan stored, std::byte* out);

 private:
  std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> packer_{nullptr, ZSTD_freeCCtx};
  std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> unpacker_{nullptr, ZSTD_freeDCtx};
  wire::Bytes blocks_;
};

}  // namespace cairn
