// Answers reads of erasure-coded chunks as if this server had a replica, so clients need not know of coding.
// It does so for chunks of which it has a fragment, and asks the master where the others are.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "chunkserver/disks/disk_set.h"
#include "common/stripes/fragment_reader.h"
#include "common/worker_pool.h"

namespace cairn::chunkserver {

// The chunk's newest verified fragment on these disks.
std::optional<replication::ReplicaInfo> FindFragment(const DiskSet& disks, ChunkId chunk);

class ColdReads {
 public:
  ColdReads(const DiskSet* disks, FragmentReader* fragments, const Clock* clock,
            std::function<void(ChunkId)> ask_master)
      : disks_(*disks), fragments_(*fragments), clock_(*clock), ask_master_(std::move(ask_master)) {}

  // Where the next three run. On the disks' read threads, servers would wait for one another.
  WorkerPool& threads() { return threads_; }
  // kUnknownChunk: it is no stripe that this server serves.
  Result<ReadData> Read(const wire::ReadRequest& request);
  Result<wire::ExtentsReply> Extents(const wire::ExtentsRequest& request);
  Result<wire::DigestsReply> Digests(const wire::DigestsRequest& request);

  void OnLocated(proto::StripeLayout layout);

 private:
  struct Known {
    std::shared_ptr<const proto::StripeLayout> layout;
    std::shared_ptr<const StripeIndex> index;
    int64_t located_ns = 0;
    int64_t asked_ns = 0;
  };

  // After a failure, runs `use` again if the master may have a newer layout.
  Status WithStripe(ChunkId chunk, Stamp want, const std::function<Status(const Known&)>& use);
  std::optional<Known> Cached(ChunkId chunk, Stamp want);
  Result<Known> Locate(ChunkId chunk, Stamp want);
  Status AddIndex(Known* known);

  const DiskSet& disks_;
  FragmentReader& fragments_;
  const Clock& clock_;
  const std::function<void(ChunkId)> ask_master_;
  Mutex mu_;
  CondVar located_;
  std::map<ChunkId, Known> known_ CAIRN_GUARDED_BY(mu_);
  uint64_t known_bytes_ CAIRN_GUARDED_BY(mu_) = 0;
  WorkerPool threads_{"decode", WorkerPool::OnDemand{32}};
};

}  // namespace cairn::chunkserver
