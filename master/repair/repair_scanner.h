// Decides which chunks the repair loop evaluates next: single chunks that changed, the chunks of a server,
// those under a changed policy, and a pass over all chunks.
//
// Thread-safety: core thread only.
#pragma once

#include <deque>
#include <functional>
#include <utility>

#include "common/chunk_set.h"
#include "master/servers/server_registry.h"
#include "master/state/chunks/governed_chunks.h"

namespace cairn::master {

class RepairScanner {
 public:
  static constexpr size_t kStep = 16;  // chunks of each kind that one step evaluates

  RepairScanner(const MetaReader& meta, const ServerRegistry& servers, std::function<void(ChunkId)> evaluate)
      : meta_(meta), servers_(servers), evaluate_(std::move(evaluate)) {}

  // Queues one chunk.
  void Look(ChunkId chunk);
  // Queues the chunks of a server; zero: all chunks.
  void Scan(ServerId server);
  void ScanBelow(InodeId top) { top == kRootInode ? Scan({}) : walks_.Add(top); }

  // One step each.
  void RunLooks();
  void RunScans();

  bool scanning() const {
    return !down_scans_.empty() || !server_scans_.empty() || scanning_all() || scanning_below() || looking();
  }
  bool looking() const { return !looks_.empty(); }
  // Whether the queued chunks are likely to lack a replica.
  bool urgent() const { return looking() || !down_scans_.empty(); }
  // About how many chunks the scans have still to evaluate.
  uint64_t ChunksLeft() const;
  bool scanning_all() const { return !whole_scan_.empty(); }
  // A pass over all chunks is queued and has not begun.
  bool all_ahead() const { return scanning_all() && !whole_scan_.front().cursor.position(); }
  bool scanning_below() const { return !walks_.done(); }
  // Except for unseen(), every chunk was evaluated in this term, and again after a server of it went down.
  bool caught_up() const { return scanned_all_ && down_scans_.empty(); }
  const ChunkSet& unseen() const { return unseen_; }

 private:
  struct Scanning {
    ChunkCursor cursor;
    bool again = false;  // something changed behind the cursor
    uint64_t seen = 0;
  };

  void RunScan(std::deque<Scanning>* scans);

  const MetaReader& meta_;
  const ServerRegistry& servers_;
  const std::function<void(ChunkId)> evaluate_;
  std::deque<ChunkId> looks_;
  ChunkSet overflow_;  // empty unless looks_ is full
  ChunkSet unseen_;    // in either
  // Scans of single servers, run in turns. Servers that are down come first, since their chunks lack a
  // replica.
  std::deque<Scanning> down_scans_;
  std::deque<Scanning> server_scans_;
  std::deque<Scanning> whole_scan_;  // all chunks; at most one
  bool scanned_all_ = false;
  PolicyWalks walks_;
};

}  // namespace cairn::master
