// Erases the chunks of committed deletes from their members: once the delete is on the master's disk and in
// the copies of the metadata, and a grace time has passed. Members that are down, or whose disk has failed, are asked when they report again; the
// record goes when the last member erased its copy.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <vector>

#include "common/ids.h"

namespace cairn::master {

class Commander;
class CommitPipeline;
class CopyKeeper;
class IdAllocator;
class MetaReader;
class RoundClock;
class ServerRegistry;
struct CoreOptions;

class Erasure {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    const ServerRegistry& servers;
    Commander& commander;
    const CopyKeeper& copies;
  };

  explicit Erasure(const Deps& deps) : deps_(deps) {}

  // The chunk is being deleted by entry `log_index` of the log. Repeats do no harm.
  void Add(ChunkId chunk, uint64_t log_index);
  // Between these, Add ignores the chunk: it is the copy of a running fork.
  void Hold(ChunkId chunk) { held_.insert(chunk); }
  void Release(ChunkId chunk) { held_.erase(chunk); }
  // Takes up the deletes that earlier terms left unfinished, a page at each tick.
  void Resume() { overflow_ = true; }
  void Tick();
  size_t queued() const { return queue_.size(); }
  // The bytes that wait for their erasure on that server, or that it has erased but not reported yet.
  uint64_t Freeing(ServerId server) const;

 private:
  struct Entry {
    uint64_t log_index = 0;
    int64_t due_ns = 0;  // 0: not durable yet
    uint32_t running = 0;
    bool failed = false;
    std::vector<ServerId> erased;  // recorded together, so that the chunk's record is written once
    uint64_t bytes = 0;
    std::vector<ServerId> counted;  // in Frees::queued
  };
  struct Frees {
    uint64_t queued = 0;
    std::deque<std::pair<int64_t, uint64_t>> erased;  // when, bytes
  };
  using Queue = std::map<ChunkId, Entry>;
  Queue::iterator Drop(Queue::iterator entry);
  void NoteErased(ServerId server, Entry& entry);
  // Commands are sent for the entry; false when nothing is left to do with it now.
  bool Send(ChunkId chunk, Entry& entry);
  bool AwaitsCopies(ChunkId chunk, const Entry& entry) const;
  void Refill();

  const Deps deps_;
  Queue queue_;
  std::map<ServerId, Frees> frees_;
  std::set<ChunkId> held_;
  ChunkId cursor_;  // round robin over the queue
  size_t running_ = 0;
  bool overflow_ = false;  // more chunks are being deleted than the queue holds
  bool refilling_ = false;
  ChunkId refilled_to_;
};

}  // namespace cairn::master
