#include "chunkserver/disks/move_batches.h"

#include <numeric>

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kMoveBatchBytes = 16U << 20;
constexpr int64_t kMoveBatchNanos = 250 * kNanosPerMilli;
constexpr int kSwitchRetries = 3;

Status CatchUpAndSwitch(ReplicaMove& move, bool* may_retry) {
  *may_retry = false;  // CatchUp has taken the list of changes with it
  CAIRN_RETURN_IF_ERROR(move.CatchUp());
  CAIRN_RETURN_IF_ERROR(move.Flush());
  *may_retry = true;
  return move.Switch();
}

}  // namespace

std::vector<Status> MoveBatches::Run() {
  std::vector<size_t> waiting(chunks_.size());
  std::iota(waiting.begin(), waiting.end(), size_t{0});
  while (!waiting.empty()) {
    if (const Status ready = disks_.AwaitMovable(from_, options_); !ready.ok()) {
      for (const size_t place : waiting) results_[place] = ready;
      break;
    }
    const int64_t began_ns = SystemClock::Get()->NowNanos();
    for (uint32_t disk = 0; disk < disks_.count(); ++disk) {
      if (disk != from_ && disks_.TakesChunks(disk)) disks_.RefreshUsage(disks_.StoreAt(disk).get());
    }
    waiting = CopyBatch(waiting);
    FinishBatch();
    if (!options_.go_on || options_.go_on(SystemClock::Get()->NowNanos() - began_ns)) continue;
    for (const size_t place : waiting) results_[place] = {StatusCode::kCancelled, "its move has not begun"};
    // A family that is split over two disks takes its room twice.
    std::erase_if(waiting, [&](size_t place) { return !begun_families_.contains(FamilyAt(place)); });
  }
  return std::move(results_);
}

ChunkId MoveBatches::FamilyAt(size_t place) const {
  replication::ReplicaInfo info;
  const StorePtr store = disks_.StoreAt(from_);
  return store && store->Query(chunks_[place], &info).ok() ? info.lineage.family : ChunkId();
}

std::vector<size_t> MoveBatches::CopyBatch(const std::vector<size_t>& waiting) {
  const int64_t until_ns = SystemClock::Get()->NowNanos() + kMoveBatchNanos;
  std::vector<size_t> later;
  std::set<ChunkId> families;
  std::optional<uint32_t> target;
  uint64_t bytes = 0;
  bool full = false;
  for (const size_t place : waiting) {
    const ChunkId family = full ? ChunkId() : FamilyAt(place);
    if (full || (family && !families.insert(family).second)) {
      later.push_back(place);
      continue;
    }
    auto move = std::make_unique<ReplicaMove>(&disks_, chunks_[place], from_, options_);
    results_[place] = move->Start(target);
    full = SystemClock::Get()->NowNanos() >= until_ns || options_.limiter->stopped();
    if (!results_[place].ok() || !move->target()) continue;
    if (family) begun_families_.insert(family);
    target = move->target();
    bytes += move->bytes();
    full |= bytes >= kMoveBatchBytes || move->holds_writer();
    batch_[place] = std::move(move);
  }
  return later;
}

void MoveBatches::FinishBatch() {
  std::map<uint32_t, Status> flushed;
  for (auto& [place, move] : batch_) {
    const uint32_t disk = *move->target();
    if (!flushed.contains(disk)) flushed[disk] = move->Flush();
    results_[place] = flushed[disk].ok() ? move->Switch() : flushed[disk];
    if (!flushed[disk].ok() || results_[place].code() != StatusCode::kBusy) move.reset();
  }
  bool movable = true;
  for (auto& [place, move] : batch_) {
    bool may_retry = move != nullptr;
    for (int i = 0; may_retry && i < kSwitchRetries && results_[place].code() == StatusCode::kBusy; ++i) {
      movable = movable && disks_.AwaitMovable(from_, options_).ok();
      if (movable) results_[place] = CatchUpAndSwitch(*move, &may_retry);
    }
    move.reset();
  }
  batch_.clear();
}

}  // namespace cairn::chunkserver
