#include "master/cold/conversion_room.h"

#include "common/clock.h"
#include "master/state/chunks/cold.h"

namespace cairn::master {

void ConversionRoom::Add(ChunkId chunk, const proto::ChunkRecord& before, int64_t now_ns) {
  constexpr uint64_t kCopiesMade = 3;  // about: new replicas, or a stripe at its encoder and its holders
  doubled_.push_back({chunk, before, now_ns, kCopiesMade * AllocatedBytes(before)});
  doubled_bytes_ += doubled_.back().bytes;
}

void ConversionRoom::Update(int64_t now_ns) {
  constexpr int64_t kErasureNanos = 30 * kNanosPerSecond;  // at most: old copies stay while a new one is down
  constexpr int64_t kReclaimNanos = 6 * kNanosPerSecond;
  std::erase_if(doubled_, [&](const Doubled& each) {
    if (forms_.Running(each.chunk) ||
        (now_ns < each.began_ns + kErasureNanos && forms_.HasLeftovers(each.chunk, each.before)))
      return false;
    doubled_bytes_ -= each.bytes;
    erased_bytes_ += erased_.emplace_back(now_ns, each.bytes).second;
    return true;
  });
  for (; !erased_.empty() && now_ns > erased_.front().first + kReclaimNanos; erased_.pop_front())
    erased_bytes_ -= erased_.front().second;
  uint64_t used = 0;
  for (const auto& [id, server] : servers_.all()) {
    for (const proto::DiskInfo& disk : server.disks) used += disk.used_bytes();
  }
  most_doubled_bytes_ = used / 10;
  most_borrowed_bytes_ = servers_.Space().free_bytes / 4;
}

}  // namespace cairn::master
