// Compressed data parts of frames, and how peers agree on them (docs/reference/formats.md).
//
// A compressed data part is one zstd frame that states its decoded size. It has no checksum of its own: the
// block checksums in the meta part cover the decoded bytes.
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "common/features.h"
#include "common/status.h"

namespace cairn::wire {

// Older servers refuse a greeting with an additional field but echo any request id, so the id carries the
// offer. A server accepts by replying under the second id.
inline constexpr uint64_t kCompressionOfferId = 1ull << 63 | static_cast<uint64_t>(Feature::kCompression);
inline constexpr uint64_t kCompressionAcceptId = 1ull << 62 | kCompressionOfferId;

// Returns nothing unless the result is at least a sixteenth smaller.
std::optional<std::vector<std::byte>> Compress(std::span<const std::byte> plain);

// The size that `compressed` claims to decode to, 1 to `max_bytes`. Allocates nothing. kResourceExhausted
// beyond `max_bytes`, otherwise kMalformed.
Result<size_t> DecodedSize(std::span<const std::byte> compressed, size_t max_bytes);

// Fills all of `plain`, whose size comes from DecodedSize, or fails with kMalformed.
Status Decompress(std::span<const std::byte> compressed, std::span<std::byte> plain);

}  // namespace cairn::wire
