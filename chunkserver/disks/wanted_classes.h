// What a server remembers of the storage classes that the master has named: those of chunks that are about
// to arrive, and of replicas that lie on a wrong disk. A replica on a right disk costs nothing.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/chunk_set.h"
#include "common/mutex.h"

namespace cairn::chunkserver {

class WantedClasses {
 public:
  // Only the latest 32,768 are sure to be kept.
  void Expect(ChunkId chunk, const std::string& storage_class);
  // Empty if none was named.
  std::string Expected(ChunkId chunk) const;

  void SetMisplaced(ChunkId chunk, const std::string& storage_class);
  void ClearMisplaced(ChunkId chunk);
  uint64_t misplaced() const { return count_; }
  std::vector<std::string> MisplacedClasses() const;
  // The lowest above `after`; zero: none.
  ChunkId NextMisplaced(const std::string& storage_class, ChunkId after) const;

 private:
  void Erase(ChunkId chunk) CAIRN_REQUIRES(mu_);

  mutable Mutex mu_;
  std::unordered_map<ChunkId, std::string> newer_ CAIRN_GUARDED_BY(mu_);
  std::unordered_map<ChunkId, std::string> older_ CAIRN_GUARDED_BY(mu_);
  std::map<std::string, ChunkSet> misplaced_ CAIRN_GUARDED_BY(mu_);  // no set is empty
  std::atomic<uint64_t> count_{0};
};

}  // namespace cairn::chunkserver
