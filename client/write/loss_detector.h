// Keeps one file's entries in UnsyncedWrites, and fails the sync that finds one of them rolled back.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/layout/master_port.h"
#include "client/write/chunk_table.h"
#include "client/write/unsynced_writes.h"
#include "client/write/write_failures.h"

namespace cairn::client {

class LossDetector {
 public:
  // Without `writes` it detects nothing.
  LossDetector(InodeId inode, UnsyncedWrites* writes, MasterPort& master, FileMonitor& monitor,
               const FileShape& shape, const LeaseState& lease, ChunkTable& chunks, WriteFailures& failures)
      : inode_(inode),
        writes_(writes),
        master_(master),
        monitor_(monitor),
        shape_(shape),
        lease_(lease),
        chunks_(chunks),
        failures_(failures) {}

  // Before the chunk's writer is dropped, with a seal or without.
  void OnWriterEnds(const ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // When the disks have the file as the master knows it, before ChunkTable::PruneUnsynced.
  Status OnSynced() CAIRN_REQUIRES(FileRole::kLock);
  // See FileData::OnLossTold.
  void OnLossTold() CAIRN_REQUIRES(FileRole::kLock);

 private:
  Result<size_t> LossesBeyondTheEnd() CAIRN_REQUIRES(FileRole::kLock);

  const InodeId inode_;
  UnsyncedWrites* const writes_;
  MasterPort& master_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  ChunkTable& chunks_;
  WriteFailures& failures_;

  uint64_t told_attachment_ CAIRN_GUARDED_BY(FileRole::kLock) = UINT64_MAX;  // its lease was lost
  uint64_t asked_attachment_ CAIRN_GUARDED_BY(FileRole::kLock) = UINT64_MAX;
};

}  // namespace cairn::client
