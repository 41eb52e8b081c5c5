// Reads from open files under a lease.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>

#include "client/cache/lease_cache.h"
#include "client/files/access_times.h"
#include "client/files/handle_table.h"
#include "client/files/lease_runner.h"
#include "client/files/open_file.h"
#include "client/read/files_ahead.h"

namespace cairn::client {

class ReadOps {
 public:
  // `files_ahead` may be null.
  ReadOps(LeaseCache* cache, HandleTable* handles, AccessTimeTracker* access_times, LeaseRunner* runner,
          FilesAhead* files_ahead);

  // As in Client.
  Result<size_t> Read(Handle number, uint64_t offset, std::span<std::byte> buffer,
                      const std::optional<StatusFlags>& now);
  Result<std::optional<uint64_t>> Seek(Handle number, uint64_t offset, bool data);
  // As in FileData.
  Result<std::map<uint64_t, ReadSource>> Sources(Handle number);
  Status Digests(Handle number, uint64_t offset, std::span<wire::Digest> digests);

  // Read for a handle that was found and checked.
  Result<size_t> ReadFile(OpenHandle& handle, uint64_t offset, std::span<std::byte> buffer,
                          const StatusFlags& flags, QuorumRead* quorum = nullptr);

 private:
  LeaseCache* const cache_;
  HandleTable* const handles_;
  AccessTimeTracker* const access_times_;
  LeaseRunner* const runner_;
  FilesAhead* const files_ahead_;
};

}  // namespace cairn::client
