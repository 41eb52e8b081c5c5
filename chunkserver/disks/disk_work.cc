#include "chunkserver/disks/disk_work.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "chunkserver/disks/copy_pace.h"

namespace cairn::chunkserver {

DiskWork::DiskWork(Ports ports, const DiskWorkOptions& options)
    : ports_(std::move(ports)),
      started_ns_(ports_.clock->NowNanos()),
      drainer_(ports_.disks, 0, ports_.clock, [this] { return drains_yield_ && ServesClients(); }),
      balancer_(ports_.disks, 0, ports_.clock, [this] { return drains_yield_ && ServesClients(); }) {
  SetRates(options);
  drainer_.Start();
  if (ports_.disks->count() > 1) balancer_.Start();
  for (const auto& [path, store] : ports_.disks->named_stores()) {
    // Not on the heartbeat thread: a disk that is busy for seconds must not make its server look dead.
    usage_threads_.Start([this, disk = store] {
      while (usage_threads_.Sleep(kNanosPerSecond / 2)) ports_.disks->RefreshUsage(disk);
    });
    reclaimers_.emplace_back(store, options.reclaim, ports_.clock, ports_.quiet_ns);
    monitors_.emplace_back(path, store, options.monitor, ports_.damage, ports_.on_hang);
  }
}

void DiskWork::Stop() {
  balancer_.Stop();
  reclaimers_.clear();
  monitors_.clear();
  usage_threads_.Stop();
  drainer_.Stop();
  scrubber_->Stop();
}

void DiskWork::SetRates(const DiskWorkOptions& options) {
  drains_yield_ = !options.drain_bytes_per_second;
  drainer_.SetRate(options.drain_bytes_per_second.value_or(0));
  balancer_.SetRate(options.drain_bytes_per_second.value_or(0));
  for (Reclaimer& reclaimer : reclaimers_)
    reclaimer.SetDefragmentRate(options.reclaim.defragment_bytes_per_second);
  const auto pace = [](const ScrubberOptions& o) {
    return std::tuple(o.rate_bytes_per_second, o.fixed_rate, o.period_ms, o.pass_interval_ms);
  };
  if (scrubber_ && pace(scrubbing_) == pace(options.scrubber)) return;
  scrubber_.reset();  // the new scrubber resumes where this one stops
  scrubbing_ = options.scrubber;
  scrubbing_.clients = [this] { return ServesClients(); };
  scrubbing_.first_pass_after_ms -=
      std::min(scrubbing_.first_pass_after_ms, (ports_.clock->NowNanos() - started_ns_) / kNanosPerMilli);
  scrubber_ = std::make_unique<Scrubber>(ports_.disks, ports_.clock, ports_.damage, scrubbing_);
  scrubber_->Start();
}

// Allows for longer pauses than CopyPace does, because a client may be waiting for a seek.
bool DiskWork::ServesClients() const { return ports_.quiet_ns() < 5 * CopyPace::kQuietNanos; }

}  // namespace cairn::chunkserver
