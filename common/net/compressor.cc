#include "common/net/compressor.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/wire/compression.h"

namespace cairn::net {
namespace {

// A deleter, because that is the one thing which can be found again behind a shared_ptr<const void>.
struct CompressionNote {
  SharedBytes plain;
  SharedBytes compressed;
  size_t compressed_bytes = 0;

  void operator()(const void*) { plain = compressed = {}; }
};

SharedBytes AttachNote(CompressionNote note) {
  const auto bytes = note.plain.bytes;
  return {bytes, std::shared_ptr<const void>(bytes.data(), std::move(note))};
}

const CompressionNote* FindNote(const SharedBytes& payload) {
  const auto* note = std::get_deleter<CompressionNote>(payload.owner);
  const bool whole =
      note != nullptr && note->plain.data() == payload.data() && note->plain.size() == payload.size();
  return whole ? note : nullptr;
}

}  // namespace

SharedBytes WithCompressedForm(SharedBytes plain, SharedBytes compressed) {
  if (compressed.empty()) return plain;
  const size_t compressed_bytes = compressed.size();
  return AttachNote({std::move(plain), std::move(compressed), compressed_bytes});
}

SharedBytes WithCompressedSize(SharedBytes plain, size_t compressed_bytes) {
  return AttachNote({std::move(plain), {}, compressed_bytes});
}

SharedBytes CompressedForm(const SharedBytes& payload) {
  const CompressionNote* note = FindNote(payload);
  return note == nullptr ? SharedBytes{} : note->compressed;
}

uint64_t RatedBytes(const SharedBytes& payload) {
  const CompressionNote* note = FindNote(payload);
  if (note == nullptr) return payload.size();
  return std::min<uint64_t>(payload.size(), kMaxRatedRatio * note->compressed_bytes);
}

SharedBytes Compressor::Prepare(SharedBytes payload) {
  if (payload.size() < kMinBytes || !CompressedForm(payload).empty() || Skips(payload.size())) return payload;
  auto compressed = wire::Compress(payload.bytes);
  const MutexLock lock(mu_);
  run_bytes_ = compressed ? 0 : run_bytes_ + payload.size();
  skip_bytes_ = std::min(run_bytes_ / kSkippedPart, kMaxSkipBytes);
  if (!compressed) return payload;
  return WithCompressedForm(std::move(payload), SharedBytes::Own(*std::move(compressed)));
}

bool Compressor::Skips(uint64_t bytes) {
  const MutexLock lock(mu_);
  if (bytes > skip_bytes_) return false;
  skip_bytes_ -= bytes;
  run_bytes_ += bytes;
  return true;
}

}  // namespace cairn::net
