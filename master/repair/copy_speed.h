// Learns how fast this cluster copies, for the duration of a plan. Small chunks cost round trips and syncs,
// so they count by number, for the whole cluster. Large ones count by size, per receiving disk.
//
// Thread-safety: none.
#pragma once

#include <cstdint>

namespace cairn::master {

// Until enough was copied, the figures are assumed; the bytes are those of a hard disk.
struct CopySpeed {
  static constexpr uint64_t kOverheadBytes = 1 << 20;  // what a large copy costs besides its data

  double small_chunks_per_second = 2000;
  double idle_disk_bytes_per_second = 100e6;
  double busy_disk_bytes_per_second = 50e6;  // beside clients
  uint32_t disks_per_server = UINT32_MAX;    // that can receive at once, under explicit limits
  uint32_t disks_per_cluster = UINT32_MAX;
};

class CopySpeedMeter {
 public:
  // What is under way at the end of a period.
  struct Load {
    uint64_t small_copies = 0;
    uint64_t receiving_disks = 0;
    bool beside_clients = false;
  };

  void CountSmall() { ++small_chunks_; }
  void CountLarge(uint64_t bytes) { large_bytes_ += bytes + CopySpeed::kOverheadBytes; }
  void EndPeriod(int64_t now_ns, const Load& load);
  CopySpeed speed() const;

 private:
  class Average {
   public:
    // Older work fades once there is more than `memory` of it.
    void Add(double work, double seconds, double memory);
    double RateOr(double assumed, double least_work) const;

   private:
    double work_ = 0;
    double seconds_ = 0;
  };

  int64_t period_began_ns_ = 0;
  uint64_t small_chunks_ = 0;  // in this period
  uint64_t large_bytes_ = 0;
  Average small_;
  Average idle_;
  Average busy_;
};

}  // namespace cairn::master
