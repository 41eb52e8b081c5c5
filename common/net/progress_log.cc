#include "common/net/progress_log.h"

#include <algorithm>
#include <iterator>

namespace cairn::net {

void ProgressLog::Note(int64_t called_ns, int64_t now_ns) {
  const int64_t burst = called_ns / kBurstNanos;
  const MutexLock lock(mu_);
  while (!entries_.empty() && entries_.back().burst >= burst) entries_.pop_back();
  entries_.push_back({burst, now_ns});
  // Forgets only requests that others have been overtaking for more than a minute.
  if (entries_.size() > kMaxEntries) entries_.pop_front();
}

int64_t ProgressLog::Latest(int64_t called_ns) const {
  const MutexLock lock(mu_);
  const auto later = std::ranges::upper_bound(entries_, called_ns / kBurstNanos + 1, {}, &Entry::burst);
  return later == entries_.begin() ? 0 : std::prev(later)->progress_ns;
}

}  // namespace cairn::net
