// The chunks that found no place in the repair queue, at about two bytes each. They are grouped by rank and,
// if they wait, roughly by time. So the most urgent return first, and millions that wait for the end of a
// maintenance cost nothing until then.
//
// Thread-safety: none; one owner.
#pragma once

#include <map>
#include <utility>

#include "common/chunk_set.h"

namespace cairn::master {

class RepairQueue;

class RepairBacklog {
 public:
  // Ranks are those of RepairQueue.
  void Add(ChunkId chunk, uint32_t rank, int64_t not_before_ns, int64_t now_ns);
  void Remove(ChunkId chunk);
  bool Contains(ChunkId chunk) const;
  // Something has changed that may help the chunks that are stuck.
  void WakeStuck();

  // Each takes out the most urgent chunk that the queue would now keep, or whose wait is over. Zero: none.
  ChunkId TakeAdmitted(const RepairQueue& queue);
  ChunkId TakeDue(int64_t now_ns);

 private:
  using Groups = std::map<std::pair<uint32_t, int64_t>, ChunkSet>;  // by rank and time; none is empty

  ChunkId TakeFirst(Groups::iterator group);
  bool Erase(Groups::iterator group, ChunkId chunk);

  Groups groups_;
  std::map<uint32_t, int64_t> count_by_rank_;
  int64_t woken_ = 0;  // counts down, so that each woken group has a past time of its own
};

}  // namespace cairn::master
