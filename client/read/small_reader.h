// Short cuts for small reads: from FilesAhead, or with one request on the caller's own thread, which saves
// two wake-ups. Any failure is left to the Fetcher.
//
// Thread-safety: immutable; called with the file lock, which it releases during I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_directory.h"
#include "client/io/transport.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/read/fetcher.h"
#include "client/read/files_ahead.h"
#include "client/read/prefetcher.h"
#include "client/read/replica_ranker.h"
#include "client/write/write_view.h"
#include "common/wire/messages.h"

namespace cairn::client {

class SmallReader {
 public:
  SmallReader(const FileDataOptions& options, DataCounters& counters, const ServerDirectory& servers,
              Transport& transport, FilesAhead* ahead, FileMonitor& monitor, const FileShape& shape,
              const LeaseState& lease, LayoutCache& layout, WriteView& view, ReplicaRanker& ranker,
              Fetcher& fetcher, Prefetcher& prefetcher);

  // True if FilesAhead had the bytes. `ahead` may be null.
  bool ReadFileAhead(uint64_t offset, std::span<std::byte> out) CAIRN_REQUIRES(FileRole::kLock);
  // Nullopt: use the Fetcher, which tries every up-to-date replica and reports bad ones.
  std::optional<Status> Read(uint64_t offset, std::span<std::byte> out) CAIRN_REQUIRES(FileRole::kLock);

 private:
  Transport::Outcome ReadSmallFile(const ServerEntry& server, const wire::ReadRequest& request,
                                   std::span<std::byte> out) CAIRN_EXCLUDES(FileRole::kLock);

  const FileDataOptions& options_;
  DataCounters& counters_;
  const ServerDirectory& servers_;
  Transport& transport_;
  FilesAhead* const ahead_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  LayoutCache& layout_;
  WriteView& view_;
  ReplicaRanker& ranker_;
  Fetcher& fetcher_;
  Prefetcher& prefetcher_;
};

}  // namespace cairn::client
