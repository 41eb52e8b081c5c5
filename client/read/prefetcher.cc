#include "client/read/prefetcher.h"

#include <algorithm>
#include <utility>

#include "client/read/slow_reader.h"

namespace cairn::client {
namespace {

constexpr int64_t kCacheIdleMs = 2000;

}  // namespace

Prefetcher::Prefetcher(const FileDataOptions& options, DataCounters& counters, ByteBudget& clean_budget,
                       ReadMonitor& read_monitor, const FileShape& shape, LayoutCache& layout,
                       Fetcher& fetcher)
    : options_(options),
      counters_(counters),
      clean_budget_(clean_budget),
      read_monitor_(read_monitor),
      shape_(shape),
      layout_(layout),
      fetcher_(fetcher) {}

ReadAhead::Range Prefetcher::OnRead(uint64_t offset, uint64_t length) {
  const ReadLock lock(read_monitor_);
  last_read_ns_ = read_monitor_.Now();
  if (SlowReaderScope::active()) {
    clean_budget_.Release(cache_.Clear());
    read_ahead_.Reset();
    return {};
  }
  return read_ahead_.OnRead(offset, length, shape_.size());
}

bool Prefetcher::Overlaps(uint64_t offset, uint64_t end) {
  const ReadLock lock(read_monitor_);
  return cache_.Find(offset) != nullptr || cache_.NextStart(offset, end) < end;
}

void Prefetcher::Prefetch(ReadAhead::Range range, const WriteView& view) {
  const ReadLock lock(read_monitor_);
  uint64_t at = range.from;
  while (at < range.to && fetcher_.HasRoom()) {
    const uint64_t index = at / shape_.chunk_bytes();
    const uint64_t in_chunk = at % shape_.chunk_bytes();
    // Aligned ends, so that the fetches of a stream are aligned from the second one on.
    uint64_t n = std::min({range.to - at, kFetchBytes - at % kFetchBytes, shape_.chunk_bytes() - in_chunk});
    if (layout_.Find(index) == nullptr) {
      layout_.LoadAhead(index);
      break;
    }
    Result<ReadSource> source = view.SourceAt(index);
    if (!source.ok()) break;
    if (const auto* cached = FindCurrent(at, *source); cached != nullptr) {
      n = std::min(n, cached->end - at);
    } else if (source->kind == ReadSource::kReplicas && in_chunk < source->length) {
      n = std::min(n, cache_.NextStart(at, at + n) - at);
      // What is being written is read when it is wanted.
      const bool dirty = view.IsBuffered(index, in_chunk, n);
      const uint64_t fetched = std::min(n, source->length - in_chunk);
      if (!dirty) {
        while (cache_.bytes() + fetched > 2 * options_.read_ahead_bytes) {
          clean_budget_.Release(cache_.EvictOldest());
        }
        if (!clean_budget_.TryAcquire(fetched)) break;
        cache_.Insert(at, at + fetched, fetcher_.Start(*source, in_chunk, static_cast<uint32_t>(fetched)));
        counters_.read_ahead_bytes += fetched;
      }
    }
    at += n;
  }
  if (at < range.to) read_ahead_.Postpone({at, range.to});
  ArmCacheExpiry();
}

void Prefetcher::PlanGap(uint64_t index, const ReadSource& source, Gap gap, uint64_t base,
                         std::span<std::byte> out, std::vector<ReadPart>* parts) {
  const uint64_t chunk_start = index * shape_.chunk_bytes();
  while (gap.length != 0) {
    const uint64_t at = chunk_start + gap.offset;
    uint64_t n = 0;
    FetchRef fetch;
    if (auto* range = FindCurrent(at, source); range != nullptr) {
      n = std::min(gap.length, range->end - at);
      fetch = range->value;
    } else {
      n = std::min({gap.length, kFetchBytes, cache_.NextStart(at, at + gap.length) - at});
      fetch = fetcher_.Start(source, gap.offset, static_cast<uint32_t>(n));
    }
    parts->push_back({at, out.subspan(gap.offset - base, n), std::move(fetch)});
    gap.offset += n;
    gap.length -= n;
  }
}

void Prefetcher::Consume(uint64_t offset, uint64_t length) {
  const ReadLock lock(read_monitor_);
  last_read_ns_ = read_monitor_.Now();
  clean_budget_.Release(cache_.Consume(offset, length));
}

void Prefetcher::OnChanged(uint64_t offset, uint64_t end) {
  const ReadLock lock(read_monitor_);
  if (!cache_.empty()) clean_budget_.Release(cache_.Invalidate(offset, end));
}

void Prefetcher::OnAllChanged() {
  const ReadLock lock(read_monitor_);
  if (!cache_.empty()) clean_budget_.Release(cache_.Clear());
  read_ahead_.Reset();
}

void Prefetcher::OnLeaseEnded() {
  const ReadLock lock(read_monitor_);
  first_age_of_lease_ = cache_.next_age();
  read_ahead_.Reset();
}

ReadCache<FetchRef>::Range* Prefetcher::FindCurrent(uint64_t offset, const ReadSource& source) {
  auto* const range = cache_.Find(offset);
  if (range == nullptr || range->age >= first_age_of_lease_) return range;
  const Fetch& fetch = *range->value;
  const bool same = fetch.exact && source.exact && fetch.chunk == source.chunk && fetch.want == source.want;
  if ((same && fetch.status.ok()) || !options_.rules.Hold(ServiceRule::kReadAheadIsChecked)) return range;
  clean_budget_.Release(cache_.Invalidate(offset, offset + 1));
  return nullptr;
}

// What was read ahead for an application that stopped reading must not keep others from reading ahead.
void Prefetcher::ArmCacheExpiry() {
  if (cache_expiry_armed_ || cache_.empty() || read_monitor_.shut_down()) return;
  cache_expiry_armed_ = true;
  read_monitor_.RunAfter(kCacheIdleMs, this, [](Prefetcher& self) { self.ExpireCache(); });
}

void Prefetcher::ExpireCache() {
  const ReadLock lock(read_monitor_);
  cache_expiry_armed_ = false;
  if (read_monitor_.shut_down()) return;
  // A reader that waits for a slow link has not stopped.
  if (read_monitor_.waiters() != 0) last_read_ns_ = read_monitor_.Now();
  if (read_monitor_.Now() - last_read_ns_ >= kCacheIdleMs * kNanosPerMilli) {
    clean_budget_.Release(cache_.Clear());
  }
  ArmCacheExpiry();
}

}  // namespace cairn::client
