// Payloads that carry their compressed form with them.
//
// Everything above a connection sees plain bytes. The compressed form is attached to their owner, so it is
// made once for all replicas and retries, and each connection sends the form that its peer takes.
//
//   payload = compressor.Prepare(payload);    // the same bytes
//   connection->Send(type, id, meta, payload);
//
// Thread-safety: everything may be called from any thread.
#pragma once

#include <cstddef>
#include <cstdint>

#include "common/mutex.h"
#include "common/net/shared_bytes.h"

namespace cairn::net {

// Returns `plain` as it is if `compressed` is empty.
SharedBytes WithCompressedForm(SharedBytes plain, SharedBytes compressed);
// Notes only the size, for RatedBytes.
SharedBytes WithCompressedSize(SharedBytes plain, size_t compressed_bytes);
// Empty if none is attached, or if `payload` is only a part of what was compressed.
SharedBytes CompressedForm(const SharedBytes& payload);

// What a delivered payload counts when a window measures the link's rate. Windows hold plain bytes, and the
// next ones may not shrink: a window grown on zeros would then queue minutes of data. With this bound it
// queues at most kMaxRatedRatio times its target.
inline constexpr uint64_t kMaxRatedRatio = 4;
uint64_t RatedBytes(const SharedBytes& payload);

// Compresses the payloads of one stream, and tries less often while they do not shrink.
class Compressor {
 public:
  static constexpr size_t kMinBytes = 512;
  // After a failed attempt it skips this part of the run that has not shrunk, up to kMaxSkipBytes.
  static constexpr uint64_t kSkippedPart = 8;
  static constexpr uint64_t kMaxSkipBytes = 8u << 20;

  SharedBytes Prepare(SharedBytes payload) CAIRN_EXCLUDES(mu_);

 private:
  bool Skips(uint64_t bytes) CAIRN_EXCLUDES(mu_);

  Mutex mu_;
  uint64_t run_bytes_ CAIRN_GUARDED_BY(mu_) = 0;  // since a payload last shrank
  uint64_t skip_bytes_ CAIRN_GUARDED_BY(mu_) = 0;
};

}  // namespace cairn::net
