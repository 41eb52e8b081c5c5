#include "chunkserver/disks/disk_drainer.h"

#include <pthread.h>

#include <map>
#include <string>

#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr size_t kChunksAtATime = 256;
constexpr size_t kSupersededAtATime = 1000;  // the rest in the next rounds: it must not be felt
constexpr int64_t kPauseNanos = kNanosPerSecond / 2;

}  // namespace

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
  threads_.clear();
}

uint64_t DiskDrainer::DrainOnce() {
  uint64_t moved = 0;
  for (size_t disk = 0; disk < disks_->count(); ++disk) moved += Drain(disk);
  return moved;
}

uint64_t DiskDrainer::Drain(size_t disk) {
  if (disk == 0) disks_->EraseSuperseded(kSupersededAtATime);  // of all disks
  const auto wanted = [&] { return !limiter_.stopped() && disks_->draining(disk); };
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
    for (const Status& status : disks_->Relocate(page, disk, {.limiter = &limiter_, .go_on = rest})) {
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
  disks_->NoteDrain(disk, note);
  if (moved > 0) CAIRN_LOG(Info, "{} chunks moved to other disks", moved);
  return moved;
}

}  // namespace cairn::chunkserver
