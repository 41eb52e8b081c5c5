#include "chunkserver/disks/scrub_pace.h"

#include <algorithm>
#include <utility>

#include "chunkserver/disks/copy_pace.h"

namespace cairn::chunkserver {
namespace {

constexpr double kPlannedShareOfPeriod = 0.8;  // the rest is for busy days and restarts
constexpr double kMaxCatchUp = 4;              // times the rate of a pass that is on time
constexpr double kTellingSeconds = 3600;       // a shorter measurement or delay means nothing

double ScrubCost(uint64_t bytes, uint64_t chunks) {
  return static_cast<double>(bytes + chunks * ScrubPace::kLeastBytesPerRead);
}

}  // namespace

ScrubPace::ScrubPace(ScrubberOptions options, const Clock* clock)
    : options_(std::move(options)), clock_(*clock), limiter_(options_.rate_bytes_per_second, clock) {}

ScrubOutlook ScrubPace::Plan(const ScrubRecord& record, const StoreUsage& usage) {
  ScrubOutlook outlook{
      .bytes_per_second = options_.rate_bytes_per_second,
      .period_s = static_cast<uint64_t>(std::max(options_.period_ms, options_.pass_interval_ms) / 1000)};
  if (!record.running || outlook.bytes_per_second == 0) {
    first_.reset();
    return outlook;
  }
  const double total =
      ScrubCost(std::max(record.total_bytes, usage.used_bytes), usage.chunks);  // it may have grown
  const double done = ScrubCost(record.bytes, record.chunks);
  const double left = std::max(0.0, total - done);
  const auto period_s = static_cast<double>(outlook.period_s);
  const int64_t age_ms = std::max<int64_t>(0, clock_.WallNanos() / kNanosPerMilli - record.started_unix_ms);
  const double age_s = static_cast<double>(age_ms) / 1000;

  auto speed = static_cast<double>(outlook.bytes_per_second);
  if (!options_.fixed_rate) {
    const double planned_s = kPlannedShareOfPeriod * period_s;
    const double needed = std::min(left / std::max(1.0, planned_s - age_s), kMaxCatchUp * total / planned_s);
    speedup_ = std::max(1.0, needed / speed);
    speed *= speedup_;
    outlook.bytes_per_second = static_cast<uint64_t>(speed);
  }
  if (!first_) first_ = {clock_.NowNanos(), done};
  const double watched_s = static_cast<double>(clock_.NowNanos() - first_->at_ns) / kNanosPerSecond;
  if (watched_s >= kTellingSeconds && done > first_->done_bytes)
    speed = (done - first_->done_bytes) / watched_s;
  const double left_s = left / speed;
  outlook.left_s = static_cast<uint64_t>(left_s);
  outlook.behind = left_s >= kTellingSeconds && age_s + left_s > period_s;
  return outlook;
}

bool ScrubPace::Take(uint64_t bytes) {
  return limiter_.Take(static_cast<uint64_t>(static_cast<double>(bytes) / speedup_));
}

void ScrubPace::RestAfterRead(int64_t took_ns) {
  if (!options_.fixed_rate)
    RestBesideClients(options_.clients, CopyPace::kBackgroundRest * took_ns, limiter_);
}

}  // namespace cairn::chunkserver
