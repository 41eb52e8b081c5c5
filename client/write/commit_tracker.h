// What the master has not been told about a file: its size, its modification time, seals and durable stamps.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/write/chunk_table.h"
#include "client/write/pending_commit.h"
#include "common/service_rules.h"

namespace cairn::client {

class CommitTracker {
 public:
  CommitTracker(FileShape& shape, const LeaseState& lease, const LayoutCache& layout, ChunkTable& chunks,
                ServiceRules rules);

  void Reset() CAIRN_REQUIRES(FileRole::kLock);
  // The file has this size, and the master knows it.
  void SetRecordedSize(uint64_t size) CAIRN_REQUIRES(FileRole::kLock);
  // A flush succeeded at this size.
  void ConfirmSize(uint64_t size) CAIRN_REQUIRES(FileRole::kLock) {
    confirmed_size_ = std::max(confirmed_size_, size);
  }
  void SetMtime(TimeSpec now) CAIRN_REQUIRES(FileRole::kLock);
  // Before the file grows by it.
  void NoteWrite(uint64_t offset, uint64_t length) CAIRN_REQUIRES(FileRole::kLock);
  // The same for a write at an offset that the program chose, which may be part of a rewrite.
  void NotePlacedWrite(uint64_t offset, uint64_t length) CAIRN_REQUIRES(FileRole::kLock);
  // The file has grown to `size` without data.
  void NotePreallocated(uint64_t size) CAIRN_REQUIRES(FileRole::kLock);
  // A new lease begins.
  void ForgetWrites() CAIRN_REQUIRES(FileRole::kLock) {
    overwritten_begin_ = overwritten_end_ = rewritten_bytes_ = 0;
  }
  TimeSpec mtime() const CAIRN_REQUIRES(FileRole::kLock) { return mtime_; }
  void DiscardAttributes() CAIRN_REQUIRES(FileRole::kLock);
  void AddSeal(SealedChunk seal) CAIRN_REQUIRES(FileRole::kLock) {
    commit_.seals.emplace_back(std::move(seal));
  }
  bool has_seals() const CAIRN_REQUIRES(FileRole::kLock) { return !commit_.seals.empty(); }
  std::vector<SealedChunk> TakeSeals() CAIRN_REQUIRES(FileRole::kLock) {
    return std::exchange(commit_.seals, {});
  }
  void SetDurable(const DurableChunk& reached) CAIRN_REQUIRES(FileRole::kLock);
  // A truncation removed chunks from the layout.
  void ForgetRemovedChunks() CAIRN_REQUIRES(FileRole::kLock);
  // What is taken and does not reach the master must be restored.
  PendingCommit Take() CAIRN_REQUIRES(FileRole::kLock);
  void Restore(PendingCommit commit) CAIRN_REQUIRES(FileRole::kLock);
  // See FileData::CommitIsRecoverable.
  bool IsRecoverable(bool times_too) const CAIRN_REQUIRES(FileRole::kLock);

 private:
  FileShape& shape_;
  const LeaseState& lease_;
  const LayoutCache& layout_;
  ChunkTable& chunks_;
  const ServiceRules rules_;

  uint64_t confirmed_size_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  std::optional<uint64_t> reported_size_ CAIRN_GUARDED_BY(FileRole::kLock);  // what the master knows
  TimeSpec mtime_ CAIRN_GUARDED_BY(FileRole::kLock);
  bool mtime_changed_ CAIRN_GUARDED_BY(FileRole::kLock) = false;
  uint64_t overwritten_begin_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  uint64_t overwritten_end_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  uint64_t preallocated_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  uint64_t rewritten_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  PendingCommit commit_ CAIRN_GUARDED_BY(FileRole::kLock);  // seals
  std::map<ChunkId, Stamp> durable_ CAIRN_GUARDED_BY(FileRole::kLock);
};

}  // namespace cairn::client
