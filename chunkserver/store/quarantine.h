// Lists, restores and expires the replicas in quarantine.
//
// Thread-safety: any thread, holding the locks that a method names.
#pragma once

#include <vector>

#include "chunkserver/store/quarantine_clock.h"
#include "chunkserver/store/reads.h"
#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/store_files.h"
#include "chunkserver/store/syncs.h"

namespace cairn::chunkserver {

class ReplicaQuarantine {
 public:
  ReplicaQuarantine(StoreFiles& files, RecordWriter& writer, StoreReader& reader, ReplicaSyncs& syncs)
      : options_(files.directory.options()),
        env_(files.directory.env()),
        directory_(files.directory),
        index_(files.index.get()),
        writer_(writer),
        reader_(reader),
        syncs_(syncs) {}

  // As in ChunkStore.
  bool InQuarantine(ChunkId chunk) const;
  Result<std::vector<QuarantinedReplica>> ListQuarantine(ChunkId after, size_t limit) const;
  Status Unquarantine(ChunkId chunk);
  // Erases a bounded number of expired replicas.
  Status EndQuarantines() CAIRN_REQUIRES(checkpoint_lock);

 private:
  const StoreOptions& options_;
  StoreEnv* const env_;
  StoreDirectory& directory_;
  Index* const index_;
  RecordWriter& writer_;
  StoreReader& reader_;
  ReplicaSyncs& syncs_;

  uint64_t next_search_s_ CAIRN_GUARDED_BY(checkpoint_lock) = 0;
  QuarantineClock quarantine_clock_ CAIRN_GUARDED_BY(checkpoint_lock) =
      QuarantineClock(options_.quarantine_seconds, env_->WallSeconds(), env_->SteadySeconds());
};

}  // namespace cairn::chunkserver
