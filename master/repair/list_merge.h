// Merges the sorted chunk lists of some servers, and tells on how many of them each chunk is. It reads no
// records, which makes it far cheaper than evaluating those chunks.
//
// Thread-safety: a value.
#pragma once

#include <functional>
#include <queue>
#include <utility>
#include <vector>

#include "common/replication/fragments.h"
#include "master/state/chunks/chunk_cursor.h"

namespace cairn::master {

class ListMerge {
 public:
  struct Entry {
    ChunkId chunk;
    size_t servers = 0;
  };

  void AddReplicasOf(ServerId server) { lists_.emplace_back(server); }
  // Each position is a sorted list of its own.
  void AddFragmentsOf(ServerId server) {
    for (size_t position = 0; position < kMaxFragments; ++position)
      lists_.emplace_back(server, FragmentId({}, position));
  }

  // The first calls open one list each, and return no chunk. Precondition: not done.
  Entry Next(const MetaReader& reader) {
    if (opened_ < lists_.size()) {
      Advance(reader, opened_++);
      return {};
    }
    Entry entry{heads_.top().first};
    for (; !heads_.empty() && heads_.top().first == entry.chunk; ++entry.servers) {
      const size_t list = heads_.top().second;
      heads_.pop();
      Advance(reader, list);
    }
    return entry;
  }
  bool done() const { return opened_ == lists_.size() && heads_.empty(); }

 private:
  using Head = std::pair<ChunkId, size_t>;

  static uint64_t FormOf(ChunkId stored) { return stored.value() - WholeChunkOf(stored).value(); }
  void Advance(const MetaReader& reader, size_t list) {
    const uint64_t form = FormOf(lists_[list].position());
    const ChunkId stored = lists_[list].Next(reader);
    if (stored && FormOf(stored) == form) heads_.emplace(WholeChunkOf(stored), list);
  }

  std::vector<ChunkCursor> lists_;
  size_t opened_ = 0;
  std::priority_queue<Head, std::vector<Head>, std::greater<>> heads_;
};

}  // namespace cairn::master
