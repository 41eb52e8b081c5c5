#include "client/write/send_window.h"

#include <cstdint>
#include <memory>
#include <vector>

#include "common/checksum.h"

namespace cairn::client {
namespace {

using replication::ChunkWriter;
using replication::MutationKind;

}  // namespace

SendWindow::SendWindow(const FileDataOptions& options, DataCounters& counters, FileMonitor& monitor,
                       const FileShape& shape, const LeaseState& lease, ChunkTable& chunks,
                       WriteBudget& budget, WriteBuffer& buffer, Announcer& announcer, LaggardPacer& pacer,
                       MutationSender& sender)
    : options_(options),
      counters_(counters),
      monitor_(monitor),
      shape_(shape),
      lease_(lease),
      chunks_(chunks),
      budget_(budget),
      buffer_(buffer),
      announcer_(announcer),
      pacer_(pacer),
      sender_(sender) {}

void SendWindow::Pump(ChunkState& chunk) {
  if (!lease_.writing() || !lease_.lost().ok() || chunk.log.empty() || chunk.index >= shape_.shrinking_from())
    return;
  if (chunk.writer == nullptr) {
    if (chunk.log.all_done()) return;
    if (!chunk.writable_under(lease_.epoch())) return announcer_.Announce(chunk.index);
    replication::WriterOptions options;
    options.config = chunk.place.config;
    options.window_bytes = options_.window_bytes;
    options.pending_bytes = 2 * options_.window_bytes + kSlotBytes;
    options.laggard_bytes = options_.laggard_bytes;
    chunk.writer = std::make_unique<ChunkWriter>(chunk.place.chunk, options);
    chunks_.MarkUnsynced(chunk);
    chunk.last_done_seq = chunk.writer->done_seq();
    pacer_.LeaveOutSlow(chunk);
  }
  while (LoggedMutation* next = chunk.log.NextToSubmit()) {
    const uint64_t bytes = next->staged != nullptr ? next->length : next->data.size();
    if (pacer_.Paced()) {
      window_blocked_ = true;
      break;
    }
    // What is staged is no memory here; CopyParts bounds it.
    if (budget_.in_flight_bytes() != 0 &&
        budget_.in_flight_bytes() + next->data.size() > options_.window_bytes) {
      window_blocked_ = true;
      break;
    }
    Result<uint64_t> seq = chunk.writer->Submit(bytes);
    if (!seq.ok()) break;  // its own bounds; tried again after the next answer
    if (next->kind == MutationKind::kWrite && next->checksums.empty()) {
      next->checksums = ChecksumRange(chunk.place.chunk, next->offset, next->data.bytes);
    }
    budget_.OnSubmitted(next->data.size());
    if (chunk.log.in_flight() == 0) chunk.waiting_since_ns = monitor_.Now();
    chunk.log.SetSeq(*seq);
    ++counters_.mutations;
    // The next chunks are placed before the stream gets there.
    if (next->offset + next->length > shape_.chunk_bytes() / 2) announcer_.Announce(chunk.index + 1);
  }
  sender_.SendReady(chunk);
}

void SendWindow::PumpBlocked() {
  if (!window_blocked_) return;
  window_blocked_ = false;
  for (uint64_t index : chunks_.active()) {
    ChunkState& chunk = chunks_.at(index);
    if (chunk.writer == nullptr || chunk.log.not_submitted() == 0) continue;
    Pump(chunk);
    if (window_blocked_) return;
  }
}

void SendWindow::LogAndPumpAll() {
  const std::vector<uint64_t> active(chunks_.active().begin(), chunks_.active().end());
  for (uint64_t index : active) {
    ChunkState& chunk = chunks_.at(index);
    buffer_.LogDirty(chunk, true);
    Pump(chunk);
  }
}

}  // namespace cairn::client
