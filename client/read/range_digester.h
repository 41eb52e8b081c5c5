// Asks replicas for the digests of a file's ranges, at exactly the version that a read would see.
//
// Thread-safety: immutable; called with the file lock, which it releases while it waits.
#pragma once

#include <cstdint>
#include <span>

#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/read/replica_asker.h"
#include "client/write/flusher.h"
#include "client/write/write_view.h"

namespace cairn::client {

class RangeDigester {
 public:
  RangeDigester(const FileShape& shape, const LeaseState& lease, LayoutCache& layout, Flusher& flusher,
                WriteView& view, ReplicaAsker& asker, ServiceRules rules)
      : shape_(shape),
        lease_(lease),
        layout_(layout),
        flusher_(flusher),
        view_(view),
        asker_(asker),
        rules_(rules) {}

  // See Replicas::Digests.
  Status Digests(uint64_t offset, std::span<wire::Digest> digests) CAIRN_REQUIRES(FileRole::kLock);

 private:
  // The ranges lie in one chunk.
  Status AskChunk(uint64_t offset, std::span<wire::Digest> digests) CAIRN_REQUIRES(FileRole::kLock);

  const FileShape& shape_;
  const LeaseState& lease_;
  LayoutCache& layout_;
  Flusher& flusher_;
  WriteView& view_;
  ReplicaAsker& asker_;
  const ServiceRules rules_;
};

}  // namespace cairn::client
