#include "client/write/write_pipeline.h"

#include <algorithm>
#include <set>

namespace cairn::client {
namespace {

using replication::ChunkWriter;

// Active chunks take turns beyond this number. Replies drive them; the tick only retries and checks times.
constexpr size_t kChunksPerTick = 256;

}  // namespace

WritePipeline::WritePipeline(const Ports& ports)
    : monitor_(ports.monitor),
      shape_(ports.shape),
      lease_(ports.lease),
      chunks_(ports.pool, ports.counters, ports.layout),
      budget_(ports.options, ports.dirty_budget, ports.window, ports.monitor, chunks_),
      commits_(ports.shape, ports.lease, ports.layout, chunks_, ports.options.rules),
      tails_(ports.written),
      ticker_(ports.monitor, *this, chunks_),
      stalls_(ports.options, ports.master, ports.monitor, ticker_),
      order_(ports.inode, ports.master, ports.monitor, ports.shape, *this, ports.lease, chunks_),
      buffer_(ports.monitor, ports.shape, chunks_, budget_, tails_, order_),
      places_(ports.shape, ports.lease, ports.layout, chunks_, tails_, ticker_, buffer_),
      failures_(ports.inode, ports.options, ports.monitor, chunks_, budget_, stalls_),
      losses_(ports.inode, ports.unsynced, ports.master, ports.monitor, ports.shape, ports.lease, chunks_,
              failures_),
      announcer_(ports.inode, ports.master, ports.monitor, ports.shape, *this, ports.lease, ports.layout,
                 chunks_, commits_, ports.transport),
      membership_(ports.inode, ports.options, ports.counters, ports.servers, ports.master, ports.monitor,
                  ports.shape, *this, ports.lease, ports.layout, chunks_, failures_, ports.caller, stalls_),
      take_back_(ports.inode, ports.options, ports.servers, ports.master, ports.monitor, ports.shape, *this,
                 ports.caller, ports.lease, chunks_, buffer_, membership_),
      pacer_(ports.options, ports.servers, ports.transport, ports.monitor, chunks_, budget_, membership_),
      sender_(ports.inode, ports.options, ports.counters, ports.monitor, *this, ports.caller, ports.lease,
              chunks_, failures_, membership_, ports.relay),
      window_(ports.options, ports.counters, ports.monitor, ports.shape, ports.lease, chunks_, budget_,
              buffer_, announcer_, pacer_, sender_, order_),
      flusher_(ports.transport, ports.monitor, ports.shape, ports.lease, chunks_, commits_, ticker_, buffer_,
               failures_, pacer_, window_),
      syncer_(ports.options, ports.transport, ports.monitor, *this, ports.caller, ports.lease, ports.layout,
              chunks_, commits_, membership_, flusher_, stalls_),
      sealer_(ports.options, ports.servers, ports.gatherer, ports.monitor, *this, ports.lease, ports.layout,
              chunks_, budget_, commits_, tails_, announcer_, membership_, take_back_, pacer_, window_),
      closer_(ports.options, ports.transport, ports.gatherer, ports.monitor, ports.lease, chunks_, budget_,
              commits_, tails_, buffer_, failures_, announcer_, membership_, pacer_, window_, sealer_,
              stalls_),
      writer_(ports.options, ports.counters, ports.pool, ports.monitor, ports.shape, ports.changes,
              ports.lease, ports.layout, chunks_, budget_, commits_, ticker_, buffer_, places_, failures_,
              announcer_, window_, stalls_, order_),
      view_(ports.monitor, ports.shape, ports.lease, chunks_, tails_, failures_, sealer_) {
  ports.layout.set_listener(&places_);
}

void WritePipeline::OnAttached(uint64_t size) {
  commits_.SetRecordedSize(size);
  commits_.ForgetWrites();
  if (lease_.writing()) places_.OnWriteLease();
}

void WritePipeline::Reset() {
  for (auto& [index, chunk] : chunks_) {
    losses_.OnWriterEnds(chunk);
    buffer_.Drop(chunk);
  }
  chunks_.EraseFrom(0);
  commits_.Reset();
  announcer_.Reset();
  order_.Reset();
  budget_.set_expedited(false);
  shape_.EndShrink();
}

void WritePipeline::Expedite() {
  budget_.set_expedited(true);
  window_.PumpBlocked();
  monitor_.NotifyAll();
}

void WritePipeline::Discard() {
  lease_.set_closing(true);
  for (auto& [index, chunk] : chunks_) buffer_.Drop(chunk);
  commits_.DiscardAttributes();
  monitor_.NotifyAll();
}

void WritePipeline::OnOpened(ChunkState& chunk) {
  window_.Pump(chunk);
  if (order_.has_spans()) window_.PumpBlocked();
}

void WritePipeline::Settle(ChunkState& chunk) {
  if (Advance(chunk)) monitor_.NotifyAll();
}

bool WritePipeline::OnMutationAnswered(ChunkState& chunk, EndedFlushes* ended) {
  const bool progress = chunk.writer->done_seq() != chunk.last_done_seq;
  const bool news = Advance(chunk);
  if (!progress) return news;
  announcer_.StartWorker();
  flusher_.EndOpenFlushes(ended, /*tick=*/false);
  return news;
}

void WritePipeline::OnTick(EndedFlushes* ended) {
  flusher_.EndOpenFlushes(ended, /*tick=*/true);
  if (flusher_.has_open_flushes()) ticker_.Arm();
  if (monitor_.shut_down() || !lease_.writing()) return;
  const int64_t now = monitor_.Now();
  buffer_.MeasureRate(now);
  announcer_.StartWorker();
  window_.PumpBlocked();
  // Data is not held for long, unless it would only queue behind other data.
  if (!chunks_.any_blocked() && writer_.IsIdle(now)) window_.LogAndPumpAll();
  const std::set<uint64_t>& active = chunks_.active();
  if (ChunkState* oldest = active.size() > kChunksPerTick ? chunks_.OldestUnconfirmed() : nullptr)
    TickChunk(*oldest, now);
  for (size_t left = std::min(active.size(), kChunksPerTick); left != 0 && !active.empty(); --left) {
    const auto next = active.lower_bound(next_ticked_);
    const uint64_t index = next == active.end() ? *active.begin() : *next;
    next_ticked_ = index + 1;
    TickChunk(chunks_.at(index), now);
  }
  ticker_.ArmIfActive();
}

// After any event on a chunk's writer: counts confirmed mutations, frees their buffers, asks for replacements
// and sends more. Returns whether waiters must be woken.
bool WritePipeline::Advance(ChunkState& chunk) {
  ChunkWriter& writer = *chunk.writer;
  const bool progress = writer.done_seq() != chunk.last_done_seq;
  chunk.last_done_seq = writer.done_seq();
  budget_.ConfirmThrough(chunk, writer.done_seq());
  budget_.FreeThrough(chunk, writer.released_seq());
  if (progress || chunk.log.all_done()) {
    chunk.failed = chunk.failure_told = chunk.stall_logged = false;
    chunk.last_drop = Status::Ok();
    chunk.time_extended = false;
    chunk.retry_at_ns = 0;
    chunk.waiting_since_ns = chunk.log.all_done() ? 0 : monitor_.Now();
    chunk.asked_ns = std::max(chunk.asked_ns, chunk.waiting_since_ns);
  }
  membership_.ReportDrops(chunk);
  if (!chunk.log.all_done() && (writer.below_quorum() || writer.fenced_by_quorum()))
    membership_.Reconfigure(chunk);
  window_.Pump(chunk);
  sender_.SendReady(chunk);
  window_.PumpBlocked();
  pacer_.DropLaggards();
  pacer_.LeaveOutSlow(chunk);
  if (writer.sealing()) sealer_.SendSeals(chunk);
  // Wake waiters only for progress or a lost quorum. Threads that return the lease or sync wait for the seal
  // or the disks instead.
  const bool wanted = progress && monitor_.waiters() != 0 && !(lease_.closing() && writer.sealing());
  return wanted || writer.below_quorum() || writer.fenced_by_quorum();
}

void WritePipeline::TickChunk(ChunkState& chunk, int64_t now) {
  if (chunk.writer == nullptr) {
    window_.Pump(chunk);
  } else {
    membership_.CheckMembers(chunk, now);
    sender_.SendAllHeld(chunk);
    Settle(chunk);
    sealer_.FinishIfOverdue(chunk);
    take_back_.ProbeLeftOut(chunk, now);
  }
  failures_.Watch(chunk, now);
}

}  // namespace cairn::client
