#include "chunkserver/disks/disk_drainer.h"

#include <pthread.h>

#include <algorithm>
#include <map>
#include <string>

#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr size_t kChunksAtATime = 256;
constexpr size_t kSupersededAtATime = 1000;  // the rest in the next rounds: it must not be felt
constexpr int64_t kPauseNanos = kNanosPerSecond / 2;

}  // namespace

DiskDrainer::DiskDrainer(DiskSet* disks, uint64_t bytes_per_second, const Clock* clock, ClientsActive clients)
    : disks_(disks), clients_(std::move(clients)), limiter_(bytes_per_second, clock) {
  for (size_t disk = 0; disk < disks_->count(); ++disk) paces_.emplace_back(clock);
}

void DiskDrainer::SetOrders(const google::protobuf::RepeatedPtrField<proto::DiskDrainOrder>& orders) {
  if (!std::exchange(has_orders_, !orders.empty()) && orders.empty()) return;
  for (const DiskStatus& disk : disks_->States()) {
    if (disk.index >= paces_.size()) continue;
    const auto order = std::ranges::find(orders, disk.disk.ToString(), &proto::DiskDrainOrder::disk_uuid);
    paces_[disk.index].limiter.SetRate(order == orders.end() ? 0 : order->bytes_per_second());
    paces_[disk.index].paused = order != orders.end() && order->paused();
  }
}

void DiskDrainer::Start() {
  for (size_t disk = 0; disk < disks_->count(); ++disk) {
    threads_.emplace_back([this, disk] {
      pthread_setname_np(pthread_self(), "disk-drain");
      while (limiter_.Sleep(kPauseNanos)) Drain(disk);
    });
  }
}

void DiskDrainer::Stop() {
  limiter_.Stop();
  for (Pace& pace : paces_) pace.limiter.Stop();
  threads_.clear();
}

uint64_t DiskDrainer::DrainOnce() {
  uint64_t moved = 0;
  for (size_t disk = 0; disk < disks_->count(); ++disk) moved += Drain(disk);
  return moved;
}

uint64_t DiskDrainer::Drain(size_t disk) {
  if (disk == 0) disks_->EraseSuperseded(kSupersededAtATime);  // of all disks
  Pace& pace = paces_.at(disk);
  const auto chosen = [&] { return pace.limiter.bytes_per_second() != 0 ? &pace.limiter : &limiter_; };
  RateLimiter* const limiter = chosen();
  const auto wanted = [&] {
    return !limiter_.stopped() && disks_->draining(disk) && !pace.paused && chosen() == limiter;
  };
  const auto rest = [&](int64_t worked_ns) {
    // Reads and writes alternate, so half of the time is about a quarter of either disk's.
    RestBesideClients(clients_, worked_ns, limiter_);
    return wanted();
  };
  uint64_t moved = 0;
  std::map<std::string, uint64_t> left;  // why, how many
  std::string note;
  for (ChunkId after; note.empty() && wanted();) {
    const std::vector<ChunkId> page = disks_->ChunksOn(disk, kChunksAtATime, after);
    if (page.empty()) break;
    after = page.back();
    for (const Status& status : disks_->Relocate(page, disk, {.limiter = limiter, .go_on = rest})) {
      if (status.ok()) {
        ++moved;
      } else if (status.code() == StatusCode::kNoSpace) {
        note = "waiting for room: " + status.message();  // it stands for all that come after it
      } else if (status.code() != StatusCode::kUnknownChunk && status.code() != StatusCode::kCancelled) {
        ++left[status.message()];
      }
    }
    if (moved > 0 && left.empty()) disks_->NoteDrain(disk, note);  // the last round's is out of date
  }
  for (const auto& [why, count] : left) {
    note += (note.empty() ? "" : "; ") + std::to_string(count) + ": " + why;
    if (note.size() > 400) break;
  }
  disks_->NoteDrain(disk, pace.paused ? "waiting for its window" : note);
  if (moved > 0) CAIRN_LOG(Info, "{} chunks moved to other disks", moved);
  return moved;
}

}  // namespace cairn::chunkserver
