// The room that optional work may fill without making the trash give way. Heartbeats tell of free space late,
// so copies that began in the last seconds count as written.
//
// Thread-safety: core thread only.
#pragma once

#include <map>

#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/state/trash.h"

namespace cairn::master {

// With less free above its reserves, the trash is purged early.
inline uint64_t TrashFloorBytes(const ServerInfo& server) {
  constexpr uint64_t kPercent = 5;
  constexpr uint64_t kMostBytes = 20ULL << 30;
  uint64_t total = 0;
  for (const proto::DiskInfo& disk : server.disks)
    total += disk.failed() || disk.draining() ? 0 : disk.total_bytes();
  return std::min(total / 100 * kPercent, kMostBytes);
}

class SpareRoom {
 public:
  SpareRoom(const RoundClock& time, const MetaReader& meta, const ServerRegistry& servers)
      : time_(time), meta_(meta), servers_(servers) {}

  // For work that takes the room for good.
  bool MayFill(ServerId id, uint64_t bytes) const {
    const ServerInfo& server = *servers_.Find(id);
    return server.free_bytes("") >= TrashFloorBytes(server) / 4 * 5 + Begun(id) + bytes;
  }
  // For work that frees at least as much elsewhere.
  bool MayBorrow(ServerId id, uint64_t bytes) const {
    return MayFill(id, bytes) || TrashUseOf(meta_).inodes == 0;
  }
  void Take(ServerId id, uint64_t bytes) { (begun_[id] = Recent(id)).newer += bytes; }
  uint64_t Begun(ServerId id) const { return Recent(id).older + Recent(id).newer; }

 private:
  static constexpr int64_t kPeriodNanos = 2 * kNanosPerSecond;

  struct Bytes {
    int64_t period = 0;
    uint64_t older = 0;
    uint64_t newer = 0;
  };

  Bytes Recent(ServerId id) const {
    const int64_t period = time_.now() / kPeriodNanos;
    const Bytes last = begun_.contains(id) ? begun_.at(id) : Bytes{};
    return last.period == period ? last : Bytes{period, last.period + 1 == period ? last.newer : 0};
  }

  const RoundClock& time_;
  const MetaReader& meta_;
  const ServerRegistry& servers_;
  std::map<ServerId, Bytes> begun_;
};

}  // namespace cairn::master
