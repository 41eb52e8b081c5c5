#include "master/chunks/chunk_history.h"

#include <ctime>

#include "common/clock.h"

namespace cairn::master {

void ChunkHistory::Add(ChunkId chunk, int64_t wall_ns, std::string text) {
  std::vector<Happened>* known = rings_.Touch(chunk);
  std::vector<Happened>& events = known != nullptr ? *known : rings_.Put(chunk);
  events.push_back({wall_ns, std::move(text)});
  if (events.size() > max_events_) events.erase(events.begin());
  if (rings_.size() > max_chunks_) rings_.PopOldest();
}

std::vector<std::string> ChunkHistory::Of(ChunkId chunk) const {
  const std::vector<Happened>* events = rings_.Peek(chunk);
  if (events == nullptr) return {};
  std::vector<std::string> lines;
  for (const Happened& event : *events) {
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
