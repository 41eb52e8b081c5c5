#include "chunkserver/service/data_metrics.h"

#include <algorithm>

namespace cairn::chunkserver {

DataMetrics::DataMetrics(metrics::Registry& registry) {
  constexpr std::array<const char*, kKinds> kNames = {nullptr, "hello", "mutate",  "read",  "flush",
                                                      "seal",  "query", "digests", "begin", "extents",
                                                      "stage", "mutate_staged", "local"};
  for (size_t i = 1; i < kNames.size(); ++i) {
    const metrics::Labels labels = {{"request", kNames[i]}};
    kinds_[i].latency =
        &registry.GetHistogram("cairn_chunkserver_request_seconds",
                               "Requests of the data plane, from reading one to its answer", labels);
    const auto type = static_cast<wire::MessageType>(i);
    if (type != wire::MessageType::kMutate && type != wire::MessageType::kRead && type != wire::MessageType::kMutateStaged)
      continue;
    kinds_[i].bytes = &registry.GetCounter("cairn_chunkserver_request_bytes_total",
                                           "File contents received (mutate), sent (read) and copied here (mutate_staged)", labels);
  }
}

void DataMetrics::Served(wire::MessageType type, int64_t nanos, uint64_t bytes, bool for_copy) {
  const auto index = static_cast<size_t>(type);
  if (index == 0 || index >= kinds_.size()) return;
  Kind& kind = kinds_[index];
  kind.latency->Record(nanos);
  if (bytes > 0 && kind.bytes != nullptr) kind.bytes->Add(bytes);
  if (!for_copy) return;
  kind.copy_count.fetch_add(1, std::memory_order_relaxed);
  kind.copy_nanos.fetch_add(static_cast<uint64_t>(std::max<int64_t>(nanos, 0)), std::memory_order_relaxed);
  kind.copy_bytes.fetch_add(bytes, std::memory_order_relaxed);
}

proto::Traffic DataMetrics::Traffic() const {
  struct Sums {
    uint64_t count, nanos, bytes;
  };
  const auto of = [this](wire::MessageType type) {
    const Kind& kind = kinds_[static_cast<size_t>(type)];
    // First what is taken away: a request that ends in between counts too much, not below zero.
    const Sums copies{kind.copy_count.load(), kind.copy_nanos.load(), kind.copy_bytes.load()};
    const metrics::LatencyHistogram::Sums all = kind.latency->Read();
    const auto nanos = static_cast<uint64_t>(all.seconds * 1e9);
    const uint64_t bytes = kind.bytes == nullptr ? 0 : kind.bytes->Value();
    return Sums{all.count - std::min(all.count, copies.count), nanos - std::min(nanos, copies.nanos), bytes - std::min(bytes, copies.bytes)};
  };
  const Sums reads = of(wire::MessageType::kRead), writes = of(wire::MessageType::kMutate), syncs = of(wire::MessageType::kFlush);
  proto::Traffic traffic;
  traffic.set_reads(reads.count);
  traffic.set_read_bytes(reads.bytes);
  traffic.set_read_nanos(reads.nanos);
  traffic.set_writes(writes.count);
  traffic.set_written_bytes(writes.bytes);
  traffic.set_write_nanos(writes.nanos);
  traffic.set_syncs(syncs.count);
  traffic.set_sync_nanos(syncs.nanos);
  return traffic;
}

}  // namespace cairn::chunkserver
