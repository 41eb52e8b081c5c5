#include "client/write/write_buffer.h"

#include <algorithm>
#include <utility>

#include "common/checksum.h"

namespace cairn::client {
namespace {

using replication::MutationKind;

// Extents of one chunk that are held back in the hope that they grow.
constexpr size_t kMaxHeldExtents = 256;
constexpr int64_t kRateNanos = 500 * kNanosPerMilli;

uint64_t WholeBlocks(uint64_t bytes) { return (bytes + kBlockBytes - 1) / kBlockBytes * kBlockBytes; }

}  // namespace

WriteBuffer::WriteBuffer(FileMonitor& monitor, ChunkTable& chunks, WriteBudget& budget, TailKeeper& tails)
    : monitor_(monitor), chunks_(chunks), budget_(budget), tails_(tails) {}

void WriteBuffer::Add(ChunkState& chunk, uint64_t in_chunk, std::span<const std::byte> piece,
                      uint64_t slot_bytes) {
  const size_t n = piece.size();
  const uint64_t fresh = chunk.dirty.Write(in_chunk, piece);
  budget_.Release(n - fresh);
  chunks_.Update(chunk);
  const bool many = chunk.dirty.count() > 1 && chunk.dirty.bytes() >= kSlotBytes;
  if (many || chunk.dirty.count() >= kMaxHeldExtents) {
    LogDirty(chunk, true);
  } else if ((in_chunk + n) % slot_bytes == 0) {
    LogDirty(chunk, false);
  }
}

void WriteBuffer::LogDirty(ChunkState& chunk, bool all) {
  for (ReadyExtent& ready : chunk.dirty.Take(all)) LogWrite(chunk, ready.offset, std::move(ready.data));
  chunks_.Update(chunk);
}

void WriteBuffer::LogWrite(ChunkState& chunk, uint64_t offset, net::SharedBytes data) {
  const uint64_t step = data.size() <= kBlockBytes ? kBlockBytes : budget_.share().mutation_bytes;
  for (;;) {
    // Parts end on multiples of the step, so that a crash cannot tear an aligned page of a database. None is
    // shorter than a step.
    const uint64_t length = step + (step - offset % step) % step;
    if (data.size() < length + step) break;
    Log(chunk, MutationKind::kWrite, offset, length, {data.bytes.first(length), data.owner});
    data.bytes = data.bytes.subspan(length);
    offset += length;
  }
  const uint64_t rest = data.size();
  Log(chunk, MutationKind::kWrite, offset, rest, std::move(data));
}

void WriteBuffer::Log(ChunkState& chunk, replication::MutationKind kind, uint64_t offset, uint64_t length,
                      net::SharedBytes data, std::shared_ptr<StagedPiece> staged) {
  tails_.Keep(chunk, kind, offset, length, data.bytes);
  if (chunk.waiting_since_ns == 0) chunk.waiting_since_ns = monitor_.Now();
  chunk.last_logged_ns = monitor_.Now();
  chunk.reads_since = 0;
  logged_bytes_ += data.size();
  if (kind == MutationKind::kWrite) {
    chunk.length = std::max(chunk.length, offset + length);
    chunk.allocated = std::min(WholeBlocks(chunk.length), chunk.allocated + WholeBlocks(length));
  }
  if (kind == MutationKind::kTruncate) {
    last_truncation_number_ = next_number_;
    chunk.length = offset;
    chunk.allocated = std::min(WholeBlocks(chunk.length), chunk.allocated);
  }
  LoggedMutation mutation{
      .kind = kind, .offset = offset, .length = length, .data = std::move(data), .number = next_number_++};
  if (staged != nullptr) mutation.checksums = staged->checksums;
  mutation.staged = std::move(staged);
  chunk.log.Push(std::move(mutation));
  chunks_.Update(chunk);
}

void WriteBuffer::LogTruncationFirst(ChunkState& chunk, uint64_t length) {
  chunk.log.PushFront(
      {.kind = replication::MutationKind::kTruncate, .offset = length, .number = next_number_++});
  if (chunk.waiting_since_ns == 0) chunk.waiting_since_ns = monitor_.Now();
  last_truncation_number_ = last_number();
  chunk.needs_pump = true;
  chunks_.Update(chunk);
}

void WriteBuffer::Drop(ChunkState& chunk) {
  tails_.Forget(chunk);
  budget_.FreeAll(chunk);
  chunk.held_sends.clear();
  chunk.writer.reset();
  chunk.waiting_since_ns = 0;
  chunk.sealing_since_ns = 0;
  chunk.activated = false;
  chunk.blocked = false;
  chunks_.Update(chunk);
}

void WriteBuffer::MeasureRate(int64_t now) {
  const int64_t passed = now - rate_since_ns_;
  if (passed < kRateNanos) return;
  bytes_per_second_ =
      static_cast<uint64_t>(static_cast<double>(logged_bytes_) * 1e9 / static_cast<double>(passed));
  logged_bytes_ = 0;
  rate_since_ns_ = now;
}

}  // namespace cairn::client
