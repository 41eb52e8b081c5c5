#include "chunkserver/disks/disk_balancer.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

namespace cairn::chunkserver {
namespace {

constexpr int kLooksPerStep = 64;
constexpr int kMostBalancePasses = 5;
constexpr double kThresholdMargin = 0.8;  // for what is written meanwhile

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

bool DiskBalancer::MoveMisplaced(const std::string& storage_class) {
  ChunkId& cursor = class_cursors_[storage_class];
  bool advanced = false;
  for (int looks = 0; looks < kLooksPerStep && !limiter_.stopped(); ++looks) {
    cursor = disks_.classes().NextMisplaced(storage_class, cursor);
    if (!cursor) break;
    const int64_t began_ns = clock_.NowNanos();
    const Status status = disks_.MoveToClass(cursor, storage_class, &limiter_);
    RestBesideClients(clients_, clock_.NowNanos() - began_ns, limiter_);
    advanced |= status.ok() || status.code() == StatusCode::kUnknownChunk;
    const MutexLock lock(mu_);
    if (status.code() == StatusCode::kNoSpace && report_.stranded_size() < kLooksPerStep)
      report_.add_stranded(cursor.value());
  }
  return advanced;
}

std::optional<DiskBalancer::Pair> DiskBalancer::NextPair(const proto::DiskBalanceOrder& order) {
  std::vector<DiskFill> fills(disks_.count());
  for (const DiskStatus& disk : disks_.States()) {
    if (!disks_.TakesChunks(disk.index) || !HasTag(disk.storage_class, order.storage_class())) continue;
    const StoreUsage& usage = disk.usage;
    uint64_t& capacity = sources_[disk.index].capacity_bytes;
    capacity = std::max(
        capacity, usage.used_bytes + usage.free_bytes - std::min(usage.free_bytes, usage.reserve_bytes));
    fills[disk.index] = {disk.storage_class, disk.file_system_id, usage.used_bytes, capacity};
  }
  const std::vector<int64_t> to_give = BytesToGive(fills, order.threshold_percent() * kThresholdMargin);
  for (std::vector<size_t>& group : BalanceGroups(fills)) {
    std::ranges::sort(group, std::greater(), [&](size_t disk) { return fills[disk].ratio(); });
    const DiskFill& emptiest = fills[group.back()];
    for (const uint32_t from : group) {
      if (to_give[from] <= 0 || sources_[from].passes >= kMostBalancePasses) continue;
      const auto smaller = static_cast<double>(std::min(fills[from].capacity_bytes, emptiest.capacity_bytes));
      return Pair{
          from, static_cast<uint32_t>(group.back()),
          static_cast<uint64_t>((fills[from].ratio() - emptiest.ratio()) * smaller * kThresholdMargin)};
    }
  }
  return std::nullopt;
}

bool DiskBalancer::Balance(const proto::DiskBalanceOrder& order) {
  if (std::exchange(order_number_, order.number()) != order.number()) sources_.clear();
  const int64_t began_ns = clock_.NowNanos();
  const auto rate = static_cast<double>(order.bytes_per_second());
  const double seconds = static_cast<double>(began_ns - std::exchange(paid_ns_, began_ns)) / 1e9;
  owed_bytes_ = rate == 0 ? 0 : std::max(-rate, owed_bytes_ - rate * seconds);
  const std::optional<Pair> pair = NextPair(order);
  {
    const MutexLock lock(mu_);
    report_.set_balanced_number(pair ? 0 : order.number());
  }
  if (!pair || owed_bytes_ > 0) return false;
  Source& source = sources_[pair->from];
  if (began_ns < source.next_pass_ns) return false;
  const std::vector<ChunkId> next = disks_.ChunksOn(pair->from, 1, source.cursor);
  source.cursor = next.empty() ? ChunkId() : next.front();
  if (next.empty()) {
    source.passes = std::exchange(source.worth_another_pass, false) ? source.passes + 1 : kMostBalancePasses;
    source.next_pass_ns = began_ns + kNanosPerSecond;
    return true;
  }
  owed_bytes_ += static_cast<double>(MoveFamily(source.cursor, *pair));
  if (rate == 0) RestBesideClients(clients_, clock_.NowNanos() - began_ns, limiter_);
  return true;
}

uint64_t DiskBalancer::MoveFamily(ChunkId chunk, const Pair& pair) {
  const StorePtr from = disks_.StoreAt(pair.from);
  std::vector<replication::ReplicaInfo> family(1);
  const Result<uint64_t> bytes = from->AllocatedBytes(chunk);
  if (!from->Query(chunk, &family.front()).ok() || !bytes.ok() || *bytes == 0 || *bytes > pair.most_bytes)
    return 0;
  if (const ChunkId id = family.front().lineage.family) family = from->Lenders(id);
  sources_[pair.from].worth_another_pass = true;
  if (std::ranges::any_of(family, &IsBeingWritten)) return 0;
  // The newest first: it is the one that may change, and then the others stay with it.
  std::ranges::sort(family, std::greater(), &replication::ReplicaInfo::chunk);
  uint64_t moved = 0;
  for (const replication::ReplicaInfo& version : family) {
    const auto move = [&] {
      return disks_.Relocate(version.chunk, pair.from, &limiter_,
                             [&](uint32_t disk) { return disk == pair.to; });
    };
    Status status = move();
    for (int tries = 0; moved > 0 && tries < 50 && status.code() == StatusCode::kBusy &&
                        limiter_.Sleep(kNanosPerSecond / 10);
         ++tries)
      status = move();
    if (status.ok()) ++moved;
    if (moved == 0) return 0;
  }
  for (const uint32_t disk : {pair.from, pair.to}) disks_.RefreshUsage(disks_.StoreAt(disk).get());
  const MutexLock lock(mu_);
  report_.set_balanced_chunks(report_.balanced_chunks() + moved);
  report_.set_balanced_bytes(report_.balanced_bytes() + *bytes);
  return *bytes;
}

}  // namespace cairn::chunkserver
