#include "chunkserver/disks/disk_monitor.h"

#include <algorithm>
#include <bit>
#include <set>
#include <utility>

#include "chunkserver/disks/hang_detector.h"
#include "common/log.h"

namespace cairn::chunkserver {

DiskMonitor::DiskMonitor(std::string path, ChunkStore* store, DiskMonitorOptions options, DamageSink damage,
                         std::function<void()> on_hang)
    : path_(std::move(path)),
      store_(*store),
      options_(options),
      damage_(std::move(damage)),
      on_hang_(std::move(on_hang)) {
  threads_.Start([this] { ReportLostReplicas(); });
  if (options_.hung_after_ms == 0) return;
  threads_.Start([this] { RunProbes(); });
  threads_.Start([this] { TimeProbes(); });
}

void DiskMonitor::RunProbes() {
  uint64_t number = 0;
  int after_failure = 15;  // a file system turns read-only some seconds after its first error
  while (threads_.Sleep(options_.hung_after_ms * kNanosPerMilli / 4) && !store_.read_only()) {
    if (store_.failed() && after_failure-- == 0) return;
    probe_ = ++number;
    const int64_t began_ns = SystemClock::Get()->NowNanos();
    store_.Probe();
    const auto took_us = static_cast<uint64_t>(SystemClock::Get()->NowNanos() - began_ns) / 1000 + 1;
    store_.set_probe_us(number == 1 ? took_us : (store_.probe_us() + took_us) / 2);
    probe_ = 0;
  }
}

void DiskMonitor::TimeProbes() {
  const int64_t tick_ms = std::clamp<int64_t>(options_.hung_after_ms / 16, 1, 500);
  HangDetector detector(options_.hung_after_ms);
  while (threads_.Sleep(tick_ms * kNanosPerMilli)) {
    const uint64_t before_ms = store_.hung_ms();
    const uint64_t hung_ms = detector.Tick(tick_ms, probe_, store_.progress());
    store_.set_hung_ms(hung_ms);
    if (before_ms == 0 && hung_ms != 0) {
      on_hang_();
      CAIRN_LOG(Error,
                "disk {} is hung: a write has not returned for {} s. It takes no changes until it responds; "
                "check the device, and whether its file system is frozen",
                path_, hung_ms / 1000);
    } else if (before_ms != 0 && hung_ms == 0) {
      CAIRN_LOG(Warning, "disk {} responds again after {} s", path_, before_ms / 1000);
    }
  }
}

void DiskMonitor::ReportLostReplicas() {
  constexpr size_t kBurst = 256;  // the control stream drops reports when its queue is full
  std::set<ChunkId> lost;
  uint64_t checks = 0;  // since the last loss
  while (threads_.Sleep(options_.segment_check_ms * kNanosPerMilli) && !store_.failed()) {
    if (auto found = store_.FindLostReplicas(); !found.ok()) {
      CAIRN_LOG(Warning, "{}: checking the segment files: {}", path_, found.status().message());
    } else if (!found->empty()) {
      lost.merge(*found);
      checks = 0;
    }
    // Reports are not acknowledged, so they are repeated at doubling intervals until the repair.
    if (!std::has_single_bit(++checks)) continue;
    size_t sent = 0;
    for (auto chunk = lost.begin(); chunk != lost.end();) {
      replication::ReplicaInfo info;
      if (!store_.Query(*chunk, &info).ok() || !info.corrupt) {
        chunk = lost.erase(chunk);
        continue;
      }
      damage_(*chunk++, 0, info.length, "a segment file of " + path_ + " is missing or truncated");
      if (++sent % kBurst == 0 && !threads_.Sleep(50 * kNanosPerMilli)) return;
    }
  }
}

}  // namespace cairn::chunkserver
