#include "master/cluster/chunk_history.h"

#include <ctime>

#include "common/clock.h"

namespace cairn::master {

void ChunkHistory::Add(ChunkId chunk, int64_t wall_ns, std::string text) {
  auto [it, inserted] = rings_.try_emplace(chunk);
  if (inserted) {
    it->second.position = order_.insert(order_.end(), chunk);
  } else {
    order_.splice(order_.end(), order_, it->second.position);
  }
  std::vector<Happened>& events = it->second.events;
  events.push_back({wall_ns, std::move(text)});
  if (events.size() > max_events_) events.erase(events.begin());
  if (rings_.size() > max_chunks_) {
    rings_.erase(order_.front());
    order_.pop_front();
  }
}

std::vector<std::string> ChunkHistory::Of(ChunkId chunk) const {
  auto it = rings_.find(chunk);
  if (it == rings_.end()) return {};
  std::vector<std::string> lines;
  for (const Happened& event : it->second.events) {
    const std::time_t seconds = event.wall_ns / kNanosPerSecond;
    std::tm utc{};
    gmtime_r(&seconds, &utc);
    char stamp[32];
    std::strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%SZ ", &utc);
    lines.push_back(stamp + event.text);
  }
  return lines;
}

}  // namespace cairn::master
