#include "master/health/capacity_history.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "master/log/commit_pipeline.h"
#include "master/runtime/round_clock.h"
#include "master/state/records.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr std::string_view kCapacityPrefix = "state/capacity/";  // hour:8 -> CapacitySample
constexpr int64_t kSecondsPerHour = 3600;
constexpr size_t kHoursKept = size_t{90} * 24;
constexpr uint64_t kHoursFitted = uint64_t{30} * 24;
constexpr uint64_t kLeastHoursFitted = 24;
constexpr double kLongestForecastSeconds = 10 * 365 * 86'400.0;

int Badness(std::string_view health) { return health == "healthy" ? 0 : health == "degraded" ? 1 : 2; }

}  // namespace

// The median of the slopes between samples half the period apart, so that a server which was away for some
// hours does not bend it.
double GrowthOf(const CapacityHistory::Samples& samples, uint64_t last) {
  std::vector<const proto::CapacitySample*> recent;
  for (auto it = samples.lower_bound(last - std::min(last, kHoursFitted)); it != samples.upper_bound(last);
       ++it)
    recent.push_back(&it->second);
  if (recent.size() < kLeastHoursFitted) return 0;
  std::vector<double> slopes;
  for (size_t early = 0, late = recent.size() / 2; late < recent.size(); ++early, ++late) {
    slopes.push_back((static_cast<double>(recent[late]->chunk_bytes()) -
                      static_cast<double>(recent[early]->chunk_bytes())) /
                     static_cast<double>(recent[late]->unix_seconds() - recent[early]->unix_seconds()));
  }
  const auto median = slopes.begin() + std::ssize(slopes) / 2;
  std::ranges::nth_element(slopes, median);
  return *median;
}

bool CapacityHistory::TakeDue() {
  if (time_.now() < due_ns_) return false;
  const bool first = std::exchange(due_ns_, time_.now() + 60 * kNanosPerSecond) == 0;
  return !first && FeatureLevel(pipeline_.reader()) >= kCopiesFeatureLevel;
}

const CapacityHistory::Samples& CapacityHistory::samples() {
  if (samples_) return *samples_;
  samples_.emplace();
  for (auto it = pipeline_.reader().Scan(Family::kMeta, kCapacityPrefix, keys::After(kCapacityPrefix));
       it->Valid(); it->Next()) {
    proto::CapacitySample sample;
    if (sample.ParseFromArray(it->value().data(), static_cast<int>(it->value().size())))
      samples_->emplace(keys::NumberAt(it->key(), kCapacityPrefix.size()), std::move(sample));
  }
  return *samples_;
}

void CapacityHistory::Record(const proto::StatusResponse& status) {
  const int64_t now_seconds = time_.TimeNow().seconds();
  const auto hour = static_cast<uint64_t>(now_seconds / kSecondsPerHour);
  if (const auto known = samples().find(hour);
      known != samples_->end() && Badness(known->second.health()) >= Badness(status.health()))
    return;
  proto::CapacitySample sample;
  sample.set_unix_seconds(now_seconds);
  sample.set_raw_bytes(status.raw_bytes());
  sample.set_raw_free_bytes(status.raw_free_bytes());
  sample.set_health(status.health());
  for (const proto::ServerStatus& server : status.servers()) {
    for (const proto::DiskStatus& disk : server.disks())
      sample.set_chunk_bytes(sample.chunk_bytes() + disk.used_bytes());
  }
  (*samples_)[hour] = sample;
  growth_.reset();
  pipeline_.Write([&](MetaTxn* txn) {
    Save(txn, Family::kMeta, keys::Key(kCapacityPrefix, hour), sample);
    // By count, so that a clock that jumps erases nothing.
    for (; samples_->size() > kHoursKept; samples_->erase(samples_->begin()))
      txn->Delete(Family::kMeta, keys::Key(kCapacityPrefix, samples_->begin()->first));
  });
}

int64_t CapacityHistory::FullAt(uint64_t free_bytes) {
  if (!growth_) growth_ = GrowthOf(samples(), time_.TimeNow().seconds() / kSecondsPerHour);
  const double seconds = *growth_ <= 0 ? kLongestForecastSeconds : static_cast<double>(free_bytes) / *growth_;
  return seconds >= kLongestForecastSeconds ? 0 : time_.TimeNow().seconds() + static_cast<int64_t>(seconds);
}

}  // namespace cairn::master
