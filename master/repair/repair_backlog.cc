#include "master/repair/repair_backlog.h"

#include <algorithm>
#include <bit>

#include "common/clock.h"
#include "master/repair/repair_planner.h"

namespace cairn::master {
namespace {

// Nobody says when a stuck chunk can go on, so they are polled: at most a thousand of a rank in a second.
constexpr int64_t kPollNanosPerStuckChunk = kNanosPerMilli;

// Late by at most a quarter of the wait, which keeps the groups few.
int64_t RoughlyAfter(int64_t now_ns, int64_t wait_ns) {
  const auto grain =
      static_cast<int64_t>(std::bit_floor(static_cast<uint64_t>(std::max(wait_ns / 4, kNanosPerSecond))));
  return ((now_ns + wait_ns) / grain + 1) * grain;
}

}  // namespace

void RepairBacklog::Add(ChunkId chunk, uint32_t rank, int64_t not_before_ns, int64_t now_ns) {
  int64_t& count = count_by_rank_[rank];
  const int64_t wait_ns =
      std::max(not_before_ns - now_ns, rank >= RepairQueue::kStuck ? count * kPollNanosPerStuckChunk : 0);
  if (groups_[{rank, rank < RepairQueue::kWaits ? INT64_MAX : RoughlyAfter(now_ns, wait_ns)}].Insert(chunk))
    ++count;
}

bool RepairBacklog::Erase(Groups::iterator group, ChunkId chunk) {
  if (!group->second.Erase(chunk)) return false;
  --count_by_rank_[group->first.first];
  if (group->second.empty()) groups_.erase(group);
  return true;
}

void RepairBacklog::Remove(ChunkId chunk) {
  for (auto it = groups_.begin(); it != groups_.end(); ++it) {
    if (Erase(it, chunk)) return;
  }
}

bool RepairBacklog::Contains(ChunkId chunk) const {
  return std::ranges::any_of(groups_, [chunk](const auto& group) { return group.second.Contains(chunk); });
}

void RepairBacklog::WakeStuck() {
  for (auto it = groups_.lower_bound({RepairQueue::kStuck, 0}); it != groups_.end();) {
    auto group = groups_.extract(it++);
    if (group.key().second > 0) group.key().second = --woken_;
    groups_.insert(std::move(group));
  }
}

ChunkId RepairBacklog::TakeFirst(Groups::iterator group) {
  const ChunkId chunk = group->second.Next({});
  Erase(group, chunk);
  return chunk;
}

ChunkId RepairBacklog::TakeAdmitted(const RepairQueue& queue) {
  return !groups_.empty() && queue.Admits(groups_.begin()->first.first) ? TakeFirst(groups_.begin())
                                                                        : ChunkId{};
}

ChunkId RepairBacklog::TakeDue(int64_t now_ns) {
  // By the copies that are left, whatever it waits for.
  const auto first = std::ranges::min_element(groups_, {}, [now_ns](const auto& group) {
    return std::pair(group.first.second > now_ns, group.first.first % RepairQueue::kWishes);
  });
  return first != groups_.end() && first->first.second <= now_ns ? TakeFirst(first) : ChunkId{};
}

}  // namespace cairn::master
