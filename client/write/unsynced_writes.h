// How far this client has written each chunk that it has neither open nor synced. A power cut may take such
// writes from every replica, and the master then continues the chunk from an earlier stamp. The next sync
// must tell, also after the lease has ended and the file was closed.
//
// Thread-safety: any thread; its lock is the innermost.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "client/layout/chunk_place.h"
#include "common/ids.h"
#include "common/lru.h"
#include "common/mutex.h"

namespace cairn::client {

// What a sync of all disks has learnt.
struct SyncedServers {
  std::vector<Epoch> floors;  // one for each server: it may have forgotten writes of lower epochs
  bool all_up = true;
};

class UnsyncedWrites {
 public:
  // Beyond `max_chunks` it forgets those of the files that were written longest ago.
  explicit UnsyncedWrites(size_t max_chunks = 32'768) : max_chunks_(max_chunks) {}

  // W replicas have confirmed `reached`, perhaps only in memory.
  void Note(InodeId inode, const ChunkPlace& place, Stamp reached);
  // Whether a recovery has given up a noted write. True only once.
  bool TakeLoss(InodeId inode, const ChunkPlace& place);
  // Whether a chunk at this index or a higher one was noted.
  bool Reaches(InodeId inode, uint64_t index) const;
  void Forget(InodeId inode, ChunkId chunk);
  void Forget(InodeId inode);

  // The files with a write that W servers may have forgotten.
  std::vector<InodeId> InDoubt(std::span<const Epoch> floors) const;
  uint64_t notes() const;
  // Forgets the files that were not written since notes() returned `notes`.
  void ForgetThrough(uint64_t notes);

 private:
  struct File {
    std::map<ChunkId, Stamp> reached;
    uint32_t write_quorum = UINT32_MAX;  // the lowest
    uint64_t last_note = 0;
    uint64_t highest_index = 0;
  };

  bool GaveUp(InodeId inode, const ChunkRecovery& recovery) const CAIRN_REQUIRES(mu_);
  void Erase(InodeId inode, ChunkId chunk) CAIRN_REQUIRES(mu_);

  const size_t max_chunks_;
  mutable Mutex mu_;
  Lru<InodeId, File> files_ CAIRN_GUARDED_BY(mu_);
  size_t chunks_ CAIRN_GUARDED_BY(mu_) = 0;
  uint64_t notes_ CAIRN_GUARDED_BY(mu_) = 0;
};

}  // namespace cairn::client
