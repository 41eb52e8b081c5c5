#include "chunkserver/disks/reclaimer.h"

#include <algorithm>
#include <utility>

#include "chunkserver/disks/copy_pace.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr int64_t kLongestRest = 9;       // times what the work took
constexpr double kFullRestShare = 0.25;   // of a disk; with more free than that the rest is the longest
constexpr int64_t kRestStepNanos = 100 * kNanosPerMilli;

constexpr int64_t kLookForDeletesNanos = 500 * kNanosPerMilli;
constexpr uint64_t kShortPart = 16;  // of a disk; the master purges the trash below a twentieth

}  // namespace

bool ReclaimPatience::MayBegin(int64_t now_ns, int64_t quiet_ns, const StoreUsage& usage) {
  if (quiet_ns >= options_.interval_ms * kNanosPerMilli) {
    paused_ns_ = now_ns;
    return true;
  }
  const bool ample = usage.free_bytes >= 2 * usage.reserve_bytes + std::max(kAmpleBytes, usage.total_bytes / kAmplePart);
  // Once it is used up it stays so: a server that is never left alone gives back as steadily as without it.
  return !ample || now_ns - paused_ns_ >= options_.patience_ms * kNanosPerMilli;
}

Reclaimer::Reclaimer(ChunkStore* store, const ReclaimOptions& options, const Clock* clock, std::function<int64_t()> quiet_ns)
    : store_(*store), sleeper_(0, clock), clock_(*clock), quiet_ns_(std::move(quiet_ns)), thread_([this, options] { Run(options); }) {
  defragment_rate_ = options.defragment_bytes_per_second;
  defragmenter_ = std::thread([this] { Defragment(); });
}

Reclaimer::~Reclaimer() {
  sleeper_.Stop();
  thread_.join();
  defragmenter_.join();
}

int64_t DefragmentPauseNanos(const ReclaimOptions& options, uint64_t bytes, int64_t worked_ns, int64_t quiet_ns) {
  const auto by_rate_ns = static_cast<int64_t>(bytes * kNanosPerSecond / options.defragment_bytes_per_second);
  const int64_t counted_ns = std::min(worked_ns, 3 * kNanosPerSecond);  // a stall says little about the next step
  return std::max(by_rate_ns - worked_ns, counted_ns * (quiet_ns < worked_ns + kNanosPerSecond ? kLongestRest : 1));
}

void Reclaimer::Defragment() {
  for (int64_t pause_ns = kNanosPerSecond; sleeper_.Sleep(pause_ns) && !store_.failed();) {
    const ReclaimOptions options{.defragment_bytes_per_second = defragment_rate_};
    pause_ns = kNanosPerSecond;
    if (options.defragment_bytes_per_second == 0) continue;
    const int64_t began_ns = clock_.NowNanos();
    const auto step = store_.Defragment();
    if (!step.ok()) CAIRN_LOG(Warning, "defragmenting: {}", step.status().message());
    pause_ns = step.ok() && *step ? DefragmentPauseNanos(options, **step, clock_.NowNanos() - began_ns, quiet_ns_()) : kNanosPerSecond;
  }
}

// On a disk that is short of space, writers and the master wait for what deletes have freed.
bool Reclaimer::AwaitRound(int64_t interval_ns) {
  for (int64_t left_ns = interval_ns; left_ns > 0; left_ns -= kLookForDeletesNanos) {
    if (!sleeper_.Sleep(std::min(left_ns, kLookForDeletesNanos))) return false;
    const StoreUsage usage = store_.Usage();
    const bool shrank = usage.used_bytes < std::exchange(used_bytes_, usage.used_bytes);
    if (shrank && usage.free_bytes < 2 * usage.reserve_bytes + usage.total_bytes / kShortPart) break;
  }
  return true;
}

void Reclaimer::Run(const ReclaimOptions& options) {
  ReclaimPatience patience(options, clock_.NowNanos());
  while (AwaitRound(options.interval_ms * kNanosPerMilli)) {
    const int64_t began_ns = clock_.NowNanos();
    if (!patience.MayBegin(began_ns, quiet_ns_(), store_.Usage())) continue;
    rested_ns_ = 0;
    // Each call moves a bounded amount. Writers wait for a disk that is short of space: as long as that makes progress, it goes
    // on without a pause.
    while (Reclaim()) {
    }
    // What moves is spread over time by itself; this is for the rest of the work.
    Rest(clock_.NowNanos() - began_ns - rested_ns_ * (kLongestRest + 1) / kLongestRest);
  }
}

void Reclaimer::Rest(int64_t worked_ns) {
  const int64_t began_ns = clock_.NowNanos();
  double share = 1;
  while (quiet_ns_() < CopyPace::kQuietNanos) {
    if (const StoreUsage usage = store_.Usage(); usage.total_bytes != 0) {
      const double free = static_cast<double>(usage.free_bytes) - 2.0 * static_cast<double>(usage.reserve_bytes);
      share = std::min(share, free / (kFullRestShare * static_cast<double>(usage.total_bytes)));
    }
    const int64_t rested_ns = clock_.NowNanos() - began_ns;
    const auto left_ns = static_cast<int64_t>(share * static_cast<double>(kLongestRest * worked_ns)) - rested_ns;
    if (left_ns <= 0 || !sleeper_.Sleep(std::min(left_ns, kRestStepNanos))) break;
  }
  rested_ns_ += clock_.NowNanos() - began_ns;
}

bool Reclaimer::Reclaim() {
  if (sleeper_.stopped() || store_.failed()) return false;
  const Result<uint64_t> freed = store_.Reclaim([this](int64_t worked_ns) { Rest(worked_ns); });
  if (!freed.ok()) {
    CAIRN_LOG(Warning, "reclaiming space: {}", freed.status().message());
    return false;
  }
  if (*freed > 0) CAIRN_LOG(Debug, "reclaimed {} bytes", *freed);
  return store_.Usage().reclaim_again;
}

}  // namespace cairn::chunkserver
