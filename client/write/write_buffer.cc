#include "client/write/write_buffer.h"

#include <algorithm>
#include <utility>

#include "common/check.h"
#include "common/checksum.h"

namespace cairn::client {
namespace {

using replication::MutationKind;

// Extents of one chunk that are held back in the hope that they grow.
constexpr size_t kMaxHeldExtents = 256;
constexpr uint64_t kLongRunBytes = 256u << 10;
constexpr int64_t kRateNanos = 500 * kNanosPerMilli;

uint64_t WholeBlocks(uint64_t bytes) { return (bytes + kBlockBytes - 1) / kBlockBytes * kBlockBytes; }

}  // namespace

WriteBuffer::WriteBuffer(FileMonitor& monitor, const FileShape& shape, ChunkTable& chunks,
                         WriteBudget& budget, TailKeeper& tails, AppendOrder& order)
    : monitor_(monitor), shape_(shape), chunks_(chunks), budget_(budget), tails_(tails), order_(order) {}

void WriteBuffer::Add(ChunkState& chunk, uint64_t in_chunk, std::span<const std::byte> piece,
                      uint64_t slot_bytes) {
  LogRun();
  stream_.reset();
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

bool WriteBuffer::RunTakes(uint64_t offset, uint64_t bytes) const {
  return run_ && offset == run_->end && offset + bytes <= run_->limit;
}

bool WriteBuffer::AppendTakes(uint64_t offset, uint64_t bytes) const {
  return run_ && offset == run_->end && offset + bytes - run_->last_append <= kSlotBytes;
}

std::shared_ptr<AppendCall> WriteBuffer::OpenCall() const {
  return run_ && AppendTakes(run_->end, 1) ? run_->call : nullptr;
}

void WriteBuffer::BeginAppend(uint64_t offset, std::span<const std::byte> data,
                              std::shared_ptr<AppendCall> call) {
  if (!run_) BeginRun(offset, data.size());
  run_->last_append = offset;
  run_->call = std::move(call);
  ExtendAppend(data);
}

// A stream sends its partial last block again. Otherwise each member would read that block back from its
// disk, and copy the whole payload to align it for a direct write.
void WriteBuffer::BeginRun(uint64_t offset, uint64_t first_bytes) {
  const std::optional<StreamTail> stream = std::exchange(stream_, std::nullopt);
  const bool streams = stream && stream->end == offset;
  const uint64_t repeated = streams ? stream->partial_block.size() : 0;
  const uint64_t begin = offset - repeated;
  const uint64_t most = std::min(
      {kSlotBytes, budget_.share().mutation_bytes, shape_.chunk_bytes() - begin % shape_.chunk_bytes()});
  ++runs_begun_;
  run_ = Run{.begin = begin,
             .end = begin,
             .limit = begin + most,
             .expected_bytes = streams ? std::max(most, repeated + first_bytes) : 0};
  if (repeated == 0) return;
  budget_.Overdraw(repeated);
  ExtendAppend(stream->partial_block);
}

void WriteBuffer::ExtendAppend(std::span<const std::byte> data) {
  while (!data.empty()) {
    ChunkState& chunk = chunks_.Ensure(run_->end / shape_.chunk_bytes());
    const uint64_t in_chunk = run_->end % shape_.chunk_bytes();
    const uint64_t room = shape_.chunk_bytes() - in_chunk;
    const size_t n = std::min<uint64_t>(data.size(), room);
    chunk.dirty.WriteAppended(in_chunk, data.first(n), std::min(run_->expected_bytes, room));
    chunks_.Update(chunk);
    run_->end += n;
    data = data.subspan(n);
  }
}

void WriteBuffer::LogRun() {
  if (!run_) return;
  const Run run = *std::exchange(run_, std::nullopt);
  const uint64_t first_number = next_number_;
  std::span<const std::byte> last;
  for (uint64_t index = run.begin / shape_.chunk_bytes(); index <= (run.end - 1) / shape_.chunk_bytes();
       ++index) {
    ChunkState& chunk = chunks_.at(index);
    CAIRN_CHECK(chunk.dirty.appended(), "each chunk of a run holds a part of it");
    ReadyExtent ready = std::move(chunk.dirty.Take(true).front());
    last = ready.data.bytes;
    chunk.needs_pump = true;
    Log(chunk, MutationKind::kWrite, ready.offset, last.size(), std::move(ready.data));
    chunk.log.MarkLastAppended();
  }
  if (last.size() >= kLongRunBytes) {
    const std::span<const std::byte> partial = last.last(run.end % kBlockBytes);
    stream_ = StreamTail{run.end, {partial.begin(), partial.end()}};
  }
  if (last_number() == first_number) return;
  last_span_number_ = last_number();
  order_.AddSpan({run.last_append, run.end}, first_number, last_number());
}

void WriteBuffer::LogDirty(ChunkState& chunk, bool all) {
  if (chunk.dirty.appended()) return LogRun();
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
  stream_.reset();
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
  if (chunk.dirty.appended()) run_.reset();
  stream_.reset();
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
