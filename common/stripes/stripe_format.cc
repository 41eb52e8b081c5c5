#include "common/stripes/stripe_format.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>

#include "common/check.h"

namespace cairn {
namespace {

constexpr std::string_view kFragmentMagic{"CAIRNEC\1", 8};
constexpr size_t kIndexHashAt = kFragmentMagic.size() + 4;
constexpr size_t kIndexAt = kIndexHashAt + ShortHash::kBytes;
constexpr uint64_t kMaxCodedChunkBytes = 1 << 30;
constexpr size_t kBlocksInFrame = kFrameBytes / kBlockBytes;
constexpr int kColdZstdLevel = 3;

std::string_view AsText(ByteSpan bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}
size_t BytesOfBlocks(uint32_t mask) { return static_cast<size_t>(std::popcount(mask)) * kBlockBytes; }
Status BadHeader() { return {StatusCode::kCorrupt, "the header of a fragment is damaged"}; }

}  // namespace

ShortHash::ShortHash() {
  const bool ready = context_ && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1;
  CAIRN_CHECK(ready, "no SHA-256");
}

ShortHash& ShortHash::Add(ByteSpan bytes) {
  EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size());
  return *this;
}

std::string ShortHash::Finish() {
  std::array<unsigned char, EVP_MAX_MD_SIZE> full{};
  EVP_DigestFinal_ex(context_.get(), full.data(), nullptr);
  return {full.begin(), full.begin() + kBytes};
}

Status CheckShape(const proto::Stripe& stripe) {
  if (stripe.data_fragments() != 0 &&
      uint64_t{stripe.data_fragments()} + stripe.parity_fragments() <= kMaxFragments &&
      stripe.length() <= kMaxCodedChunkBytes &&
      stripe.payload_bytes() <= FramesIn(stripe.length()) * kFrameBytes)
    return Status::Ok();
  return {StatusCode::kInvalidArgument, "a stripe has an impossible code or length"};
}

bool AllZeros(ByteSpan bytes) {
  return bytes.empty() ||
         (bytes[0] == std::byte{0} && std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) == 0);
}

std::vector<uint32_t> StoredChecksums(ChunkId chunk, uint64_t offset, ByteSpan bytes) {
  std::vector<uint32_t> checksums;
  for (size_t at = 0; at < bytes.size(); at += kBlockBytes)
    checksums.push_back(BlockChecksum(chunk, (offset + at) / kBlockBytes,
                                      bytes.subspan(at, std::min<size_t>(kBlockBytes, bytes.size() - at))));
  return checksums;
}

wire::Bytes StripeIndex::Serialize(const proto::StripeIndex& index) {
  const std::string body = index.SerializeAsString();
  std::string text(kFragmentMagic);
  for (int shift = 0; shift < 32; shift += 8) text += static_cast<char>(body.size() >> shift);
  text += ShortHash().Add(std::as_bytes(std::span(body))).Finish() + body;
  wire::Bytes header(std::max(FragmentHeaderBytes(index.stripe().length()), text.size()));
  std::memcpy(header.data(), text.data(), text.size());
  return header;
}

Result<uint32_t> StripeIndex::BytesOf(ByteSpan first_block) {
  if (first_block.size() < kIndexAt || !AsText(first_block).starts_with(kFragmentMagic)) return BadHeader();
  uint64_t bytes = kIndexAt;
  for (size_t i = 0; i < 4; ++i)
    bytes += std::to_integer<uint64_t>(first_block[kFragmentMagic.size() + i]) << (8 * i);
  if (bytes > FragmentHeaderBytes(kMaxCodedChunkBytes)) return BadHeader();
  return static_cast<uint32_t>(bytes);
}

Result<StripeIndex> StripeIndex::Parse(ByteSpan header) {
  CAIRN_ASSIGN_OR_RETURN(const uint32_t bytes, BytesOf(header));
  if (header.size() < bytes) return BadHeader();
  const ByteSpan body = header.first(bytes).subspan(kIndexAt);
  StripeIndex index;
  const proto::StripeIndex& stored = index.stored_;
  if (ShortHash().Add(body).Finish() != AsText(header.subspan(kIndexHashAt, ShortHash::kBytes)) ||
      !index.stored_.ParseFromArray(body.data(), static_cast<int>(body.size())) ||
      !CheckShape(stored.stripe()).ok())
    return BadHeader();
  const uint64_t frames = FramesIn(stored.stripe().length());
  if (std::cmp_not_equal(stored.blocks_size(), frames) || std::cmp_not_equal(stored.sizes_size(), frames) ||
      stored.digests().size() != frames * ShortHash::kBytes ||
      std::cmp_not_equal(stored.stripe().hashes_size(), FragmentsOf(stored.stripe())))
    return BadHeader();
  for (int frame = 0; frame < stored.sizes_size(); ++frame) {
    if (stored.blocks(frame) >> kBlocksInFrame != 0 ||
        stored.sizes(frame) > BytesOfBlocks(stored.blocks(frame)))
      return BadHeader();
    index.offsets_.push_back(index.offsets_.back() + stored.sizes(frame));
  }
  if (index.offsets_.back() != stored.stripe().payload_bytes()) return BadHeader();
  return index;
}

wire::ExtentsReply StripeIndex::ExtentsFrom(uint64_t offset) const {
  const uint64_t length = stripe().length();
  wire::ExtentsReply reply{.chunk_length = length, .complete_to = length};
  for (uint64_t at = offset - offset % kBlockBytes; at < length && offset < length; at += kBlockBytes) {
    if ((stored_.blocks(static_cast<int>(at / kFrameBytes)) >> (at % kFrameBytes / kBlockBytes) & 1) == 0)
      continue;
    if (reply.ranges.empty() || reply.ranges.back().offset + reply.ranges.back().length != at) {
      if (reply.ranges.size() == wire::kMaxExtents) {
        reply.complete_to = at;
        break;
      }
      reply.ranges.push_back({at, 0});
    }
    reply.ranges.back().length += std::min<uint64_t>(kBlockBytes, length - at);
  }
  return reply;
}

void FrameCodec::Pack(ByteSpan frame, proto::StripeIndex* index, wire::Bytes* payload) {
  blocks_.clear();
  uint32_t mask = 0;
  for (size_t number = 0; number < kBlocksInFrame; ++number) {
    const ByteSpan block = frame.subspan(number * kBlockBytes, kBlockBytes);
    if (AllZeros(block)) continue;
    mask |= 1U << number;
    blocks_.insert(blocks_.end(), block.begin(), block.end());
  }
  proto::Stripe& stripe = *index->mutable_stripe();
  const size_t begin = payload->size();
  if (stripe.compressed() && mask != 0) {
    if (!packer_) packer_.reset(ZSTD_createCCtx());
    payload->resize(begin + blocks_.size());
    const size_t packed = ZSTD_compressCCtx(packer_.get(), payload->data() + begin, blocks_.size() - 1,
                                            blocks_.data(), blocks_.size(), kColdZstdLevel);
    payload->resize(begin + (ZSTD_isError(packed) != 0 ? 0 : packed));
  }
  if (payload->size() == begin) payload->insert(payload->end(), blocks_.begin(), blocks_.end());
  index->add_blocks(mask);
  index->add_sizes(static_cast<uint32_t>(payload->size() - begin));
  *index->mutable_digests() += ShortHash().Add(blocks_).Finish();
  stripe.set_data_bytes(stripe.data_bytes() + blocks_.size());
  stripe.set_payload_bytes(stripe.payload_bytes() + payload->size() - begin);
}

bool FrameCodec::Unpack(const StripeIndex& index, uint64_t frame, ByteSpan stored, std::byte* out) {
  const uint32_t mask = index.stored().blocks(static_cast<int>(frame));
  if (stored.size() != BytesOfBlocks(mask)) {
    if (!unpacker_) unpacker_.reset(ZSTD_createDCtx());
    blocks_.resize(BytesOfBlocks(mask));
    if (ZSTD_decompressDCtx(unpacker_.get(), blocks_.data(), blocks_.size(), stored.data(), stored.size()) !=
        blocks_.size())
      return false;
    stored = blocks_;
  }
  if (ShortHash().Add(stored).Finish() !=
      index.stored().digests().substr(frame * ShortHash::kBytes, ShortHash::kBytes))
    return false;
  for (size_t number = 0; number < kBlocksInFrame; ++number, out += kBlockBytes) {
    if ((mask >> number & 1) == 0) {
      std::memset(out, 0, kBlockBytes);
    } else {
      std::memcpy(out, stored.data(), kBlockBytes);
      stored = stored.subspan(kBlockBytes);
    }
  }
  return true;
}

}  // namespace cairn
