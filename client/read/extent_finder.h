// Finds where a file has data and where it has holes, by asking the replicas.
//
// Thread-safety: immutable; called with the file lock, which it releases while it waits.
#pragma once

#include <cstdint>
#include <optional>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/layout/read_source.h"
#include "client/read/file_reader.h"
#include "client/read/replica_asker.h"
#include "client/write/flusher.h"
#include "client/write/write_view.h"
#include "common/wire/messages.h"

namespace cairn::client {

class ExtentFinder {
 public:
  ExtentFinder(const FileDataOptions& options, FileMonitor& monitor, const FileShape& shape,
               const LeaseState& lease, LayoutCache& layout, Flusher& flusher, WriteView& view,
               ReplicaAsker& asker, const FileReader& reader);

  // See FileData::Seek.
  Result<std::optional<uint64_t>> Seek(uint64_t offset, bool data) CAIRN_REQUIRES(FileRole::kLock);
  // Asks one replica for the chunk's extents from `offset` on, clipped to the valid length.
  Result<wire::ExtentsReply> Query(const ReadSource& source, uint64_t offset) CAIRN_REQUIRES(FileRole::kLock);

 private:
  Result<std::optional<uint64_t>> SeekOnce(uint64_t offset, bool data) CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  LayoutCache& layout_;
  Flusher& flusher_;
  WriteView& view_;
  ReplicaAsker& asker_;
  const FileReader& reader_;
};

}  // namespace cairn::client
