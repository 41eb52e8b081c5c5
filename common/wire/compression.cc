#include "common/wire/compression.h"

#include <zstd.h>

#include <cstring>
#include <memory>
#include <string>

namespace cairn::wire {
namespace {

// The fastest level with entropy coding.
constexpr int kWireZstdLevel = 1;
constexpr size_t kLeastSavedPart = 16;

// The library would also take skippable frames, several frames, and the formats of its early releases.
bool IsOneZstdFrame(std::span<const std::byte> bytes) {
  uint32_t magic = 0;
  if (bytes.size() < sizeof magic) return false;
  std::memcpy(&magic, bytes.data(), sizeof magic);
  return magic == ZSTD_MAGICNUMBER &&
         ZSTD_findFrameCompressedSize(bytes.data(), bytes.size()) == bytes.size();
}

}  // namespace

std::optional<std::vector<std::byte>> Compress(std::span<const std::byte> plain) {
  const size_t room = ZSTD_compressBound(plain.size());
  const auto scratch = std::make_unique_for_overwrite<std::byte[]>(room);
  const size_t size = ZSTD_compress(scratch.get(), room, plain.data(), plain.size(), kWireZstdLevel);
  if (ZSTD_isError(size) != 0 || size >= plain.size() - plain.size() / kLeastSavedPart) return std::nullopt;
  // Copied, because send queues count the size and not the capacity.
  return std::vector<std::byte>(scratch.get(), scratch.get() + size);
}

Result<size_t> DecodedSize(std::span<const std::byte> compressed, size_t max_bytes) {
  if (!IsOneZstdFrame(compressed))
    return Status(StatusCode::kMalformed, "compressed data is not one zstd frame");
  const uint64_t size = ZSTD_getFrameContentSize(compressed.data(), compressed.size());
  if (size == ZSTD_CONTENTSIZE_UNKNOWN || size == ZSTD_CONTENTSIZE_ERROR)
    return Status(StatusCode::kMalformed, "compressed data does not state its decoded size");
  if (size > max_bytes) {
    return Status(StatusCode::kResourceExhausted, "compressed data would decode to " + std::to_string(size) +
                                                      " bytes, more than the " + std::to_string(max_bytes) +
                                                      " allowed");
  }
  // Relays queue the compressed form but count the decoded size.
  if (size <= compressed.size())
    return Status(StatusCode::kMalformed, "compressed data is no smaller than its content");
  return static_cast<size_t>(size);
}

Status Decompress(std::span<const std::byte> compressed, std::span<std::byte> plain) {
  // In one pass the output is the window, so the window size in the frame's header allocates nothing.
  const size_t size = ZSTD_decompress(plain.data(), plain.size(), compressed.data(), compressed.size());
  if (size == plain.size()) return Status::Ok();
  return {StatusCode::kMalformed, std::string("compressed data is damaged: ") +
                                      (ZSTD_isError(size) != 0 ? ZSTD_getErrorName(size) : "it ends early")};
}

}  // namespace cairn::wire
