// The room that optional work may fill without making the trash give way. Heartbeats tell of free space late,
// so copies that began in the last seconds count as written.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <set>
#include <span>
#include <string>

#include "master/runtime/round_clock.h"
#include "master/servers/class_pressure.h"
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

// What optional work leaves free, so as to stay clear of that.
inline uint64_t TrashMarginBytes(const ServerInfo& server) { return TrashFloorBytes(server) / 4 * 5; }

// What the trash must free on the server; 0: it is not short of space. Moves always leave more.
uint64_t MissingRoom(const ServerInfo& server);

// Of the first thousand policies. With more, the trash counts as used.
struct PolicyTraits {
  bool keeps_trash = false;
  std::set<std::string> storage_classes;
};
PolicyTraits TraitsOfPolicies(const MetaReader& reader);

// What moves may fill. `taken`: what a preview has already put on the file system of the disk, or of each.
uint64_t RoomOfDisk(const ServerInfo& server, size_t index, const std::string& storage_class, int64_t taken);
uint64_t RoomOfServer(const ServerInfo& server, const std::string& storage_class, bool keeps_trash,
                      std::span<int64_t* const> taken = {});

class SpareRoom {
 public:
  SpareRoom(const RoundClock& time, const MetaReader& meta, const ServerRegistry& servers)
      : time_(time), meta_(meta), servers_(servers) {}

  // For every copy that is neither a client's write nor the repair of a lost one.
  bool MayMove(ServerId id, const std::string& storage_class, uint64_t bytes) const;
  bool keeps_trash() const;
  const ClassPressure& class_pressure() const;
  // For work that takes the room for good.
  bool MayFill(ServerId id, uint64_t bytes) const {
    const ServerInfo& server = *servers_.Find(id);
    return server.free_bytes("") >= TrashMarginBytes(server) + Begun(id) + bytes;
  }
  // For work that frees at least as much elsewhere.
  bool MayBorrow(ServerId id, uint64_t bytes) const {
    return MayFill(id, bytes) || TrashUseOf(meta_).inodes == 0;
  }
  void Take(ServerId id, uint64_t bytes) { (begun_[id] = Recent(id)).newer += bytes; }
  // For a copy that may take longer than that.
  void BeginCopy(ServerId id, uint64_t bytes) { running_[id] += bytes; }
  void EndCopy(ServerId id, uint64_t bytes) {
    running_[id] -= bytes;
    Take(id, bytes);
  }
  uint64_t Begun(ServerId id) const {
    return Recent(id).older + Recent(id).newer + (running_.contains(id) ? running_.at(id) : 0);
  }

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
  std::map<ServerId, uint64_t> running_;
  mutable PolicyTraits traits_;
  mutable int64_t traits_due_ns_ = 0;
  mutable ClassPressure pressure_;
  mutable uint64_t pressure_of_records_ = 0;
  mutable int64_t pressure_due_ns_ = 0;
};

}  // namespace cairn::master
