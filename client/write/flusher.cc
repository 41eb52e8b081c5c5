#include "client/write/flusher.h"

#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "client/interrupt.h"
#include "client/write/chunk_state.h"

namespace cairn::client {
namespace {

// Direct writes up to this size may overtake the queue of their file.
constexpr uint64_t kUrgentWriteBytes = 64u << 10;

}  // namespace

Flusher::Flusher(Transport& transport, FileMonitor& monitor, const FileShape& shape, const LeaseState& lease,
                 ChunkTable& chunks, CommitTracker& commits, WriteTicker& ticker, WriteBuffer& buffer,
                 WriteFailures& failures, LaggardPacer& pacer, SendWindow& window)
    : transport_(transport),
      monitor_(monitor),
      shape_(shape),
      lease_(lease),
      chunks_(chunks),
      commits_(commits),
      ticker_(ticker),
      buffer_(buffer),
      failures_(failures),
      pacer_(pacer),
      window_(window) {}

Status Flusher::Flush(Range range) {
  if (!lease_.lost().ok()) return lease_.lost();
  if (!lease_.writing()) return Status::Ok();  // nothing can be buffered
  std::optional<Transport::Gather> gather(&transport_);
  const FlushGoal goal = Begin(range);
  monitor_.Unlocked([&] { gather.reset(); });  // sends; answers are not held up meanwhile
  return Finish(goal);
}

Status Flusher::FlushBetweenCalls() {
  const std::shared_ptr<AppendCall> call = buffer_.OpenCall();
  if (!call || call->AwaitVisibleEnd({})) return Flush();
  buffer_.CloseRun();
  const uint64_t run = buffer_.runs_begun();
  const int64_t deadline_ns = monitor_.Now() + kUnfinishedAppendNanos;
  for (bool ended = false; !ended && buffer_.OpenCall() && buffer_.runs_begun() == run;) {
    AboutToWait();
    ended = monitor_.Unlocked([&] {
      return call->AwaitVisibleEnd(std::chrono::milliseconds(2)) || monitor_.waiter().Interrupted() ||
             monitor_.Now() >= deadline_ns;
    });
  }
  if (!buffer_.OpenCall() || buffer_.runs_begun() == run) return Flush();
  // All that was written before this flush was logged when the newer run began.
  pacer_.BeginFlush();
  window_.PumpBlocked();
  return Finish({.attachment = lease_.attachment(), .number = buffer_.last_number()});
}

void Flusher::FlushThen(Range range, std::function<void(bool)> done) {
  EndedFlushes ended;
  const Transport::Gather gather(&transport_, Transport::Leaving::kHeld);
  const FileLock lock(monitor_);
  const std::shared_ptr<AppendCall> call = range.length == 0 ? buffer_.OpenCall() : nullptr;
  if (!lease_.writing() || monitor_.shut_down() || (call && !call->AwaitVisibleEnd({})))
    return void(ended.all.emplace_back(std::move(done), false));
  open_flushes_.push_back({Begin(range), std::move(done)});
  EndOpenFlushes(&ended, /*tick=*/false);
  if (has_open_flushes()) ticker_.Arm();
  ticker_.ArmIfActive();
}

Flusher::FlushGoal Flusher::Begin(Range range) {
  pacer_.BeginFlush();
  const ChunkRange chunks = ChunksOf(range);
  if (chunks.count == 0) window_.LogAndPumpAll();
  for (uint64_t index = chunks.first; index < chunks.first + chunks.count; ++index) {
    ChunkState* chunk = chunks_.Find(index);
    if (chunk == nullptr) continue;
    buffer_.LogDirty(*chunk, true);
    if (range.length <= kUrgentWriteBytes) chunk->urgent_number = buffer_.last_number();
    window_.Pump(*chunk);
  }
  const bool all_logged = chunks.count == 0 || chunks_.buffered().empty();
  const FlushGoal goal{.attachment = lease_.attachment(),
                       .number = buffer_.last_number(),
                       .chunks = chunks,
                       .size = all_logged ? shape_.size() : 0,
                       .shrinks = shape_.shrinks()};
  window_.PumpBlocked();
  return goal;
}

Status Flusher::Finish(const FlushGoal& goal) {
  Status done = WaitDone(goal);
  if (done.ok() && goal.attachment != lease_.attachment()) done = LeaseGivenBack();
  End(goal, done.ok());
  return done;
}

// Called only on mutation replies and ticks. Other outcomes are rare, and left to Flush.
void Flusher::EndOpenFlushes(EndedFlushes* ended, bool tick) {
  std::erase_if(open_flushes_, [&](OpenFlush& flush) CAIRN_REQUIRES(FileRole::kLock) {
    const bool reached = Reached(flush.goal);
    if (!reached && !(tick && flush.saw_tick)) return false;
    End(flush.goal, reached);
    ended->all.emplace_back(std::move(flush.done), reached);
    return true;
  });
  if (!tick) return;
  for (OpenFlush& left : open_flushes_) left.saw_tick = true;
}

void Flusher::End(const FlushGoal& goal, bool reached) {
  pacer_.EndFlush();
  if (reached && goal.shrinks == shape_.shrinks() && chunks_.DoneThrough(goal.number))
    commits_.ConfirmSize(goal.size);
}

bool Flusher::Reached(const FlushGoal& goal) const {
  if (monitor_.shut_down() || !lease_.lost().ok() || goal.attachment != lease_.attachment()) return false;
  return Done(goal);
}

ChunkRange Flusher::ChunksOf(Range range) const {
  constexpr uint64_t kMostChunks = 32;
  // A write that extends the file would expose the bytes that a pending truncation is to remove.
  if (range.length == 0 || !chunks_.DoneThrough(buffer_.last_truncation_number())) return {};
  // Recovery removes an incomplete append, with whatever was written over it.
  if (!chunks_.DoneThrough(buffer_.last_span_number())) return {};
  const uint64_t first = range.offset / shape_.chunk_bytes();
  const uint64_t count = (range.offset + range.length - 1) / shape_.chunk_bytes() - first + 1;
  return count > kMostChunks ? ChunkRange{} : ChunkRange{first, static_cast<uint32_t>(count)};
}

bool Flusher::Done(const FlushGoal& goal) const {
  if (goal.chunks.count == 0) return chunks_.DoneThrough(goal.number);
  for (uint32_t i = 0; i < goal.chunks.count; ++i) {
    if (!chunks_.NumberDone(goal.chunks.first + i, goal.number)) return false;
  }
  return true;
}

Status Flusher::WaitDone(const FlushGoal& goal) {
  for (int64_t seen_ns = 0;;) {
    if (monitor_.shut_down()) return ShuttingDown();
    if (!lease_.lost().ok()) return lease_.lost();
    if (Done(goal)) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(failures_.CheckAll());
    if (const ChunkState* oldest = chunks_.OldestUnconfirmed();
        oldest != nullptr && std::exchange(seen_ns, oldest->progress_ns()) != oldest->progress_ns())
      NoteThreadProgress();
    const uint64_t attachment = lease_.attachment();
    if (monitor_.Wait(monitor_.Now() + kNanosPerSecond)) return Interruption("the write quorum");
    if (attachment != lease_.attachment()) return LeaseGivenBack();
  }
}

}  // namespace cairn::client
