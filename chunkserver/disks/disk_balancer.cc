#include "chunkserver/disks/disk_balancer.h"

#include <pthread.h>

#include <algorithm>
#include <numeric>
#include <utility>

namespace cairn::chunkserver {
namespace {

constexpr size_t kBatchChunks = 256;
constexpr uint64_t kBalanceBatchBytes = 64U << 20;
constexpr int kMostStrandedTold = 64;
constexpr int kMostBalancePasses = 5;

// The chunk and its relatives on the disk, oldest first. Empty if it is gone.
std::vector<replication::ReplicaInfo> VersionsOf(const ChunkStore& store, ChunkId chunk) {
  std::vector<replication::ReplicaInfo> versions(1);
  if (!store.Query(chunk, &versions.front()).ok()) return {};
  if (const ChunkId family = versions.front().lineage.family) versions = store.Lenders(family);
  std::ranges::sort(versions, {}, &replication::ReplicaInfo::chunk);
  return versions;
}

// What each adds to those before it.
Result<std::vector<uint64_t>> AddedBytes(const ChunkStore& store,
                                         const std::vector<replication::ReplicaInfo>& versions) {
  if (versions.size() == 1) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t bytes, store.AllocatedBytes(versions.front().chunk));
    return std::vector{bytes};
  }
  std::vector<uint64_t> added;
  std::unordered_set<uint64_t> addresses;
  for (const replication::ReplicaInfo& version : versions) {
    const size_t known = addresses.size();
    CAIRN_ASSIGN_OR_RETURN(const auto runs, store.Placement(version.chunk, Stamp{}));
    for (const PlacedBlocks& run : runs) {
      for (uint64_t i = 0; i < run.end - run.first; ++i) addresses.insert(run.address + i * kBlockBytes);
    }
    added.push_back((addresses.size() - known) * kBlockBytes);
  }
  return added;
}

// Moving more would bring the two disks no closer, or overshoot the threshold.
uint64_t MostToMove(const DiskFill& from, const DiskFill& to, double threshold_percent) {
  const double apart = std::max(0.0, from.ratio() - to.ratio());
  const double per_byte =
      1 / static_cast<double>(from.capacity_bytes) + 1 / static_cast<double>(to.capacity_bytes);
  return static_cast<uint64_t>((apart + std::min(apart / 2, 2 * threshold_percent / 100)) / per_byte);
}

}  // namespace

void DiskBalancer::Stop() {
  limiter_.Stop();
  if (thread_.joinable()) thread_.join();
}

void DiskBalancer::Start() {
  thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "disk-balance");
    while (!limiter_.stopped()) {
      if (!Step()) limiter_.Sleep(kNanosPerSecond / 4);
    }
  });
}

void DiskBalancer::SetOrder(const proto::DiskBalanceOrder& order) {
  const MutexLock lock(mu_);
  order_ = order;
}

proto::DiskMoves DiskBalancer::TakeReport() {
  const MutexLock lock(mu_);
  proto::DiskMoves report = std::exchange(report_, {});
  report_.set_balanced_number(report.balanced_number());
  report.set_misplaced(disks_.classes().misplaced());
  return report;
}

bool DiskBalancer::Step() {
  bool more = false;
  for (const std::string& storage_class : disks_.classes().MisplacedClasses())
    more |= MoveMisplaced(storage_class);
  proto::DiskBalanceOrder order;
  {
    const MutexLock lock(mu_);
    order = order_;
  }
  return (order.number() != 0 && Balance(order)) || more;
}

MoveOptions DiskBalancer::StepOptions(bool yields) {
  const auto go_on = [this, yields, until_ns = clock_.NowNanos() + kNanosPerSecond](int64_t worked_ns) {
    if (yields) RestBesideClients(clients_, worked_ns, limiter_);
    return clock_.NowNanos() < until_ns;
  };
  return {.limiter = &limiter_, .go_on = go_on};
}

bool DiskBalancer::MoveMisplaced(const std::string& storage_class) {
  ChunkId& cursor = class_cursors_[storage_class];
  std::vector<Batch> batches(disks_.count());
  bool advanced = false;
  for (size_t looks = 0; looks < kBatchChunks * batches.size(); ++looks) {
    cursor = disks_.classes().NextMisplaced(storage_class, cursor);
    if (!cursor) break;
    const int from = disks_.Locate(cursor);
    if (from < 0 || !disks_.Working(from).ok() ||
        (HasTag(disks_.tags(from), storage_class) && !disks_.draining(from))) {
      disks_.classes().ClearMisplaced(cursor);
      advanced = true;
      continue;
    }
    batches[from].from = from;
    batches[from].chunks.push_back(cursor);
  }
  std::erase_if(batches, [](const Batch& batch) { return batch.chunks.empty(); });
  OnEachDisk(batches.size(), [&](uint32_t i) {
    batches[i].results =
        disks_.MoveToClass(batches[i].chunks, batches[i].from, storage_class, StepOptions(true));
  });
  const MutexLock lock(mu_);
  for (const Batch& batch : batches) {
    for (size_t i = 0; i < batch.chunks.size(); ++i) {
      const ChunkId chunk = batch.chunks[i];
      const StatusCode code = batch.results[i].code();
      advanced |= code == StatusCode::kOk || code == StatusCode::kUnknownChunk;
      if (code == StatusCode::kCancelled && (!cursor || chunk <= cursor)) cursor = ChunkId(chunk.value() - 1);
      if (code == StatusCode::kNoSpace && report_.stranded_size() < kMostStrandedTold)
        report_.add_stranded(chunk.value());
    }
  }
  return advanced;
}

std::vector<DiskFill> DiskBalancer::CurrentFills(const proto::DiskBalanceOrder& order) {
  std::vector<DiskFill> fills(disks_.count());
  for (const DiskStatus& disk : disks_.States()) {
    if (!disks_.TakesChunks(disk.index) || !HasTag(disk.storage_class, order.storage_class())) continue;
    const StoreUsage usage = disks_.StoreAt(disk.index)->Usage();
    uint64_t& capacity = sources_[disk.index].capacity_bytes;
    capacity = std::max(
        capacity, usage.used_bytes + usage.free_bytes - std::min(usage.free_bytes, usage.reserve_bytes));
    fills[disk.index] = {disk.storage_class, disk.file_system_id, usage.used_bytes, capacity};
  }
  return fills;
}

std::vector<DiskBalancer::Batch> DiskBalancer::PlanBatches(const proto::DiskBalanceOrder& order) {
  const double threshold_percent = order.threshold_percent() * kDiskThresholdShare;
  std::vector<DiskFill> fills = CurrentFills(order);
  std::vector<int64_t> to_give = BytesToGive(fills, threshold_percent);
  uint64_t budget_bytes = order.bytes_per_second() == 0 ? UINT64_MAX : order.bytes_per_second() / 2 + 1;
  if (owed_bytes_ > 0) budget_bytes = 0;
  std::vector<Batch> batches;
  for (std::vector<size_t>& group : BalanceGroups(fills)) {
    std::ranges::sort(group, std::greater(), [&](size_t disk) { return fills[disk].ratio(); });
    for (const uint32_t from : group) {
      // Among the disks below their target, pick the one with the fewest batches, so that all are busy.
      const uint32_t to = std::ranges::min(group, {}, [&](size_t disk) {
        return std::tuple(to_give[disk] >= 0, std::ranges::count(batches, disk, &Batch::to),
                          fills[disk].ratio());
      });
      if (to_give[from] <= 0 || to_give[to] >= 0 || sources_[from].passes >= kMostBalancePasses) continue;
      batches.push_back({.from = from, .to = to, .began_after = sources_[from].cursor});
      const auto due_bytes = static_cast<uint64_t>(std::min(to_give[from], -to_give[to]));
      const uint64_t bytes = Fill(&batches.back(), std::min({due_bytes, budget_bytes, kBalanceBatchBytes}),
                                  MostToMove(fills[from], fills[to], threshold_percent));
      fills[to].used_bytes += bytes;
      to_give[to] += static_cast<int64_t>(bytes);
      budget_bytes -= std::min(budget_bytes, bytes);
    }
  }
  return batches;
}

void DiskBalancer::EndPass(Source* source) {
  source->cursor = {};
  source->passes = std::exchange(source->worth_another_pass, false) ? source->passes + 1 : kMostBalancePasses;
  source->next_pass_ns = clock_.NowNanos() + kNanosPerSecond;
}

uint64_t DiskBalancer::Fill(Batch* batch, uint64_t wanted_bytes, uint64_t most_bytes) {
  Source& source = sources_[batch->from];
  if (wanted_bytes == 0 || clock_.NowNanos() < source.next_pass_ns) return 0;
  const StorePtr store = disks_.StoreAt(batch->from);
  const std::vector<ChunkId> page = disks_.ChunksOn(batch->from, kBatchChunks, source.cursor);
  if (page.empty()) EndPass(&source);
  uint64_t taken_bytes = 0;
  for (const ChunkId chunk : page) {
    if (taken_bytes >= wanted_bytes || batch->chunks.size() >= kBatchChunks) break;
    source.cursor = chunk;
    const auto versions = VersionsOf(*store, chunk);
    if (versions.empty() || versions.front().chunk != chunk) continue;
    const auto added = AddedBytes(*store, versions);
    const uint64_t bytes = added.ok() ? std::reduce(added->begin(), added->end()) : 0;
    if (bytes == 0 || taken_bytes + bytes > most_bytes) continue;
    source.worth_another_pass = true;
    if (source.passes == 0 && std::ranges::any_of(versions, &IsBeingWritten)) continue;  // others may do
    for (const replication::ReplicaInfo& version : versions) batch->chunks.push_back(version.chunk);
    batch->bytes.insert(batch->bytes.end(), added->begin(), added->end());
    taken_bytes += bytes;
  }
  return taken_bytes;
}

void DiskBalancer::Account(const Batch& batch) {
  Source& source = sources_[batch.from];
  const MutexLock lock(mu_);
  for (size_t i = 0; i < batch.chunks.size(); ++i) {
    if (batch.results[i].code() == StatusCode::kCancelled)
      source.cursor = std::min(source.cursor, ChunkId(batch.chunks[i].value() - 1));
    if (!batch.results[i].ok()) continue;
    source.passes = std::min(source.passes, 1);
    owed_bytes_ += static_cast<double>(batch.bytes[i]);
    report_.set_balanced_chunks(report_.balanced_chunks() + 1);
    report_.set_balanced_bytes(report_.balanced_bytes() + batch.bytes[i]);
  }
  const auto no_room = [](const Status& status) { return status.code() == StatusCode::kNoSpace; };
  if (std::ranges::all_of(batch.results, no_room)) EndPass(&source);
}

bool DiskBalancer::Balance(const proto::DiskBalanceOrder& order) {
  if (std::exchange(order_number_, order.number()) != order.number()) sources_.clear();
  const int64_t began_ns = clock_.NowNanos();
  const auto rate = static_cast<double>(order.bytes_per_second());
  const double seconds = static_cast<double>(began_ns - std::exchange(paid_ns_, began_ns)) / 1e9;
  owed_bytes_ = rate == 0 ? 0 : std::max(-rate, owed_bytes_ - rate * seconds);
  std::vector<Batch> batches = PlanBatches(order);
  {
    const MutexLock lock(mu_);
    report_.set_balanced_number(batches.empty() ? order.number() : 0);
  }
  const bool advanced = std::ranges::any_of(
      batches, [&](const Batch& batch) { return sources_[batch.from].cursor != batch.began_after; });
  std::erase_if(batches, [](const Batch& batch) { return batch.chunks.empty(); });
  OnEachDisk(batches.size(), [&](uint32_t i) {
    Batch& batch = batches[i];
    MoveOptions options = StepOptions(/*yields=*/rate == 0);
    options.allowed = [&](uint32_t disk) { return disk == batch.to; };
    batch.results = disks_.Relocate(batch.chunks, batch.from, options);
    if (disks_.TakesChunks(batch.from)) disks_.RefreshUsage(disks_.StoreAt(batch.from).get());
  });
  for (const Batch& batch : batches) Account(batch);
  return advanced;
}

}  // namespace cairn::chunkserver
