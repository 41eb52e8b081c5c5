#include "client/write/write_view.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace cairn::client {
namespace {

constexpr int64_t kTakeBackNanos = 3 * kNanosPerSecond;

}  // namespace

WriteView::WriteView(FileMonitor& monitor, const FileShape& shape, const LeaseState& lease,
                     ChunkTable& chunks, TailKeeper& tails, WriteFailures& failures, Sealer& sealer)
    : monitor_(monitor),
      shape_(shape),
      lease_(lease),
      chunks_(chunks),
      tails_(tails),
      failures_(failures),
      sealer_(sealer) {}

Result<ReadSnapshot> WriteView::Snapshot(uint64_t offset, std::span<std::byte> out) {
  const uint64_t index = offset / shape_.chunk_bytes();
  const uint64_t in_chunk = offset % shape_.chunk_bytes();
  for (;;) {
    ChunkState* found = chunks_.Find(index);
    if (found == nullptr) return Status(StatusCode::kUnavailable, "the layout changed");
    ChunkState& chunk = *found;
    std::vector<Gap> gaps = {{in_chunk, out.size()}};
    gaps = PaintDirty(chunk.dirty, in_chunk, out, std::move(gaps));
    gaps = chunk.log.Paint(in_chunk, out, std::move(gaps));
    if (gaps.empty()) return ReadSnapshot{};
    CAIRN_ASSIGN_OR_RETURN(ReadSource source, SourceOf(chunk));
    if (source.kind == ReadSource::kWait || chunk.log.OverlapsStagedUndone(in_chunk, out.size())) {
      const uint64_t attachment = lease_.attachment();
      const int64_t now = monitor_.Now();
      if (std::optional<Status> stalled = failures_.Stalled(chunk)) return *stalled;
      if (monitor_.Wait(now + kNanosPerSecond)) {
        return Status(StatusCode::kInterrupted, "interrupted while reading");
      }
      if (attachment != lease_.attachment()) return LeaseGivenBack();
      continue;
    }
    for (const Gap& gap : gaps) {
      if (gap.offset + gap.length <= source.length && source.kind == ReadSource::kReplicas) continue;
      const uint64_t zeros_from =
          source.kind == ReadSource::kZeros ? gap.offset : std::max(gap.offset, source.length);
      std::memset(out.data() + (zeros_from - in_chunk), 0, gap.offset + gap.length - zeros_from);
    }
    if (source.kind == ReadSource::kZeros) return ReadSnapshot{};
    std::erase_if(gaps, [&](const Gap& gap) { return gap.offset >= source.length; });
    for (Gap& gap : gaps) gap.length = std::min(gap.length, source.length - gap.offset);
    return ReadSnapshot{std::move(source), std::move(gaps)};
  }
}

bool WriteView::ReadTail(uint64_t offset, std::span<std::byte> out) const {
  const uint64_t in_chunk = offset % shape_.chunk_bytes();
  const ChunkState* chunk = chunks_.Find(offset / shape_.chunk_bytes());
  return chunk != nullptr && in_chunk + out.size() <= shape_.chunk_bytes() &&
         tails_.Read(*chunk, in_chunk, out);
}

uint64_t WriteView::NextChunk(uint64_t index, uint64_t limit) const {
  const auto next = chunks_.lower_bound(index);
  return next == chunks_.end() ? limit : std::min(limit, next->first);
}

std::optional<ReadSource> WriteView::CopySourceAt(uint64_t index) const {
  const ChunkState& chunk = chunks_.at(index);
  Result<ReadSource> source = SourceOf(chunk);
  if (!source.ok() || source->kind == ReadSource::kWait || !chunk.clean()) return std::nullopt;
  if (source->kind == ReadSource::kReplicas && !source->exact) {
    // The chunk is open. If its writer is idle, replicas that confirmed the last mutation have that version.
    if (!chunk.writer->idle()) return std::nullopt;
    std::erase_if(source->servers,
                  [&](ServerId server) { return !chunk.writer->Carries(server, chunk.writer->done_seq()); });
  }
  if (source->kind == ReadSource::kReplicas && source->servers.empty()) return std::nullopt;
  return *std::move(source);
}

bool WriteView::IsBuffered(uint64_t index, uint64_t in_chunk, uint64_t length) const {
  const ChunkState& chunk = chunks_.at(index);
  return chunk.dirty.Overlaps(in_chunk, length) || chunk.log.Overlaps(in_chunk, length);
}

Result<ReadSource> WriteView::SourceOf(const ChunkState& chunk) const {
  ReadSource source{.chunk = chunk.place.chunk, .epoch = chunk.place.config.epoch};
  source.length = chunk.length;
  if (!chunk.place.chunk) return source;
  const ChunkPlace& place = chunk.place;
  const bool written = chunk.writer != nullptr && !chunk.writer->never_begun();
  if (!written) {
    if (!place.sealed.epoch && chunk.writable_under(lease_.epoch())) {
      if (place.config.base == Stamp{}) return source;  // new: nothing there yet
      // An existing chunk, announced but not written yet: read exactly the epoch's first version.
      source.kind = ReadSource::kReplicas;
      source.want = place.config.base;
      source.servers = place.config.members;
      source.length = place.length;
      return source;
    }
    if (!place.sealed.epoch) {
      return Status(place.damaged ? StatusCode::kDamaged : StatusCode::kUnavailable,
                    "read refused: chunk " + ToString(place.chunk) + " is not sealed yet" +
                        (place.detail.empty() ? "" : " (" + place.detail + ")"));
    }
    if (place.carriers.empty()) {
      return Status(StatusCode::kDamaged, "read refused: no replica of chunk " + ToString(place.chunk) +
                                              " is known to hold " + ToString(place.sealed) +
                                              (place.detail.empty() ? "" : " (" + place.detail + ")"));
    }
    source.kind = ReadSource::kReplicas;
    source.want = place.sealed;
    source.servers = place.carriers;
    source.length = place.length;
    return source;
  }
  const replication::Configuration& config = chunk.writer->config();
  const uint64_t done = chunk.writer->done_seq();
  // The replicas are fenced for a rejoin. Wait for the new epoch, but no longer than the master tries.
  if (chunk.taking_back && chunk.writer->below_quorum() &&
      monitor_.Now() - chunk.taking_back_since_ns < kTakeBackNanos) {
    source.kind = ReadSource::kWait;
    return source;
  }
  if (done == config.base.seq && !chunk.activated) {
    // The first mutation is on its way. A new chunk has nothing else; the bytes of an old one can be asked
    // for by the new stamp only after it arrived.
    source.kind = config.base == Stamp{} ? ReadSource::kZeros : ReadSource::kWait;
    return source;
  }
  source.kind = ReadSource::kReplicas;
  source.want = {config.epoch, done};
  source.exact = false;
  for (ServerId server : config.members) {
    if (chunk.writer->Carries(server, done)) source.servers.push_back(server);
  }
  if (source.servers.empty()) source.servers = config.members;  // the stamp is checked by who is asked
  return source;
}

}  // namespace cairn::client
