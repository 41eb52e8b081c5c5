#include "master/repair/copy_speed.h"

#include <utility>

namespace cairn::master {

void CopySpeedMeter::Average::Add(double work, double seconds, double memory) {
  work_ += work;
  seconds_ += seconds;
  if (work_ <= memory) return;
  work_ /= 2;
  seconds_ /= 2;
}

double CopySpeedMeter::Average::RateOr(double assumed, double least_work) const {
  return work_ < least_work || seconds_ <= 0 ? assumed : work_ / seconds_;
}

void CopySpeedMeter::EndPeriod(int64_t now_ns, const Load& load) {
  constexpr uint64_t kLeastBatch = 32;  // fewer copies measure latency, not speed
  const int64_t began_ns = std::exchange(period_began_ns_, now_ns);
  const double seconds = began_ns == 0 ? 0 : static_cast<double>(now_ns - began_ns) / 1e9;
  const auto chunks = static_cast<double>(std::exchange(small_chunks_, 0));
  const auto bytes = static_cast<double>(std::exchange(large_bytes_, 0));
  if (load.small_copies >= kLeastBatch) small_.Add(chunks, seconds, /*memory=*/100'000);
  (load.beside_clients ? busy_ : idle_)
      .Add(bytes, seconds * static_cast<double>(load.receiving_disks), /*memory=*/100e9);
}

CopySpeed CopySpeedMeter::speed() const {
  constexpr double kLeastChunks = 500;
  constexpr double kLeastBytes = 256e6;
  const CopySpeed assumed;
  return {.small_chunks_per_second = small_.RateOr(assumed.small_chunks_per_second, kLeastChunks),
          .idle_disk_bytes_per_second = idle_.RateOr(assumed.idle_disk_bytes_per_second, kLeastBytes),
          .busy_disk_bytes_per_second = busy_.RateOr(assumed.busy_disk_bytes_per_second, kLeastBytes)};
}

}  // namespace cairn::master
