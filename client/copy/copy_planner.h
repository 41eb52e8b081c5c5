// The source's side of a copy that chunkservers make: describes a range of the file as holes and as ranges of
// chunks at exact stamps.
//
// Thread-safety: immutable; called with the file lock, which it releases while it waits.
#pragma once

#include <cstdint>
#include <vector>

#include "client/copy/copy_part.h"
#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/read/extent_finder.h"
#include "client/write/flusher.h"
#include "client/write/write_view.h"

namespace cairn::client {

class CopyPlanner {
 public:
  CopyPlanner(const FileShape& shape, const LeaseState& lease, LayoutCache& layout, Flusher& flusher,
              WriteView& view, ExtentFinder& extents);

  // See FileData::PlanCopy.
  Result<std::vector<CopyPart>> Plan(uint64_t offset, uint64_t length, uint64_t max_bytes)
      CAIRN_REQUIRES(FileRole::kLock);

 private:
  Result<bool> PlanChunk(uint64_t index, uint64_t end, uint64_t* at, std::vector<CopyPart>* parts)
      CAIRN_REQUIRES(FileRole::kLock);

  const FileShape& shape_;
  const LeaseState& lease_;
  LayoutCache& layout_;
  Flusher& flusher_;
  WriteView& view_;
  ExtentFinder& extents_;
};

}  // namespace cairn::client
