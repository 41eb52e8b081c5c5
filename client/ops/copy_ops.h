// Copies from file to file: by the chunkservers as far as the source's bytes have an exact name
// (client/copy/copy_part.h), otherwise through this client.
//
// The two files are never used at the same time. An operation inside one file's gate must not wait for the
// lease of another one: two mounts that copy in opposite directions would wait for each other. So the source
// is asked for names and left; since the names are exact, what somebody writes to it afterwards cannot get
// into the copy, it only makes the names void.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <span>
#include <vector>

#include "client/files/access_times.h"
#include "client/files/handle_table.h"
#include "client/files/lease_gate.h"
#include "client/files/lease_runner.h"
#include "client/files/open_file.h"
#include "client/ops/read_ops.h"
#include "client/ops/write_ops.h"
#include "common/clock.h"

namespace cairn::client {

class CopyOps {
 public:
  CopyOps(HandleTable* handles, LeaseGate* gate, AccessTimeTracker* access_times, LeaseRunner* runner,
          ReadOps* reads, WriteOps* writes, const Clock* clock);

  // As in Client.
  Result<uint64_t> CopyRange(Handle from, uint64_t from_offset, Handle to, uint64_t to_offset,
                             uint64_t length);
  // Bytes that had to be read and written through this client.
  uint64_t copied_here_bytes() const { return copied_here_.load(std::memory_order_relaxed); }

 private:
  Result<std::vector<CopyPart>> PlanCopy(OpenHandle& from, uint64_t offset, uint64_t length,
                                         uint64_t max_bytes, uint64_t* size);
  Result<uint64_t> CopyParts(OpenHandle& to, uint64_t offset, std::span<const CopyPart> parts,
                             FileData::CopyMode mode);
  Result<uint64_t> CopyHere(OpenHandle& from, uint64_t from_offset, OpenHandle& to, uint64_t to_offset,
                            uint64_t length);

  HandleTable* const handles_;
  LeaseGate* const gate_;
  AccessTimeTracker* const access_times_;
  LeaseRunner* const runner_;
  ReadOps* const reads_;
  WriteOps* const writes_;
  const Clock* const clock_;
  std::atomic<uint64_t> copied_here_{0};
};

}  // namespace cairn::client
