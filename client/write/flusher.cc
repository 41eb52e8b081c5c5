#include "client/write/flusher.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "client/write/chunk_state.h"

namespace cairn::client {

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

Status Flusher::Flush() {
  if (!lease_.lost().ok()) return lease_.lost();
  if (!lease_.writing()) return Status::Ok();  // nothing can be buffered
  std::optional<Transport::Gather> gather(&transport_);
  const FlushGoal goal = Begin();
  monitor_.Unlocked([&] { gather.reset(); });  // sends; answers are not held up meanwhile
  return Finish(goal);
}

void Flusher::FlushThen(std::function<void(bool)> done) {
  EndedFlushes ended;
  const Transport::Gather gather(&transport_, Transport::Leaving::kHeld);
  const FileLock lock(monitor_);
  if (!lease_.writing() || monitor_.shut_down()) return void(ended.all.emplace_back(std::move(done), false));
  open_flushes_.push_back({Begin(), std::move(done)});
  EndOpenFlushes(&ended, /*tick=*/false);
  if (has_open_flushes()) ticker_.Arm();
  ticker_.ArmIfActive();
}

Flusher::FlushGoal Flusher::Begin() {
  window_.LogAndPumpAll();
  const FlushGoal goal{.attachment = lease_.attachment(),
                       .number = buffer_.last_number(),
                       .size = shape_.size(),
                       .shrinks = shape_.shrinks()};
  pacer_.BeginFlush();
  window_.PumpBlocked();
  return goal;
}

Status Flusher::Finish(const FlushGoal& goal) {
  Status done = WaitDone(goal.number);
  if (done.ok() && goal.attachment != lease_.attachment()) done = LeaseGivenBack();
  End(goal, done.ok());
  return done;
}

// Only answers to mutations and the tick look: whatever else happens to a flush is rare, and left to Flush.
void Flusher::EndOpenFlushes(EndedFlushes* ended, bool tick) {
  auto flush = open_flushes_.begin();
  for (; flush != open_flushes_.end(); ++flush) {
    const bool reached = Reached(flush->goal);
    if (!reached && !(tick && flush->saw_tick)) break;
    End(flush->goal, reached);
    ended->all.emplace_back(std::move(flush->done), reached);
  }
  open_flushes_.erase(open_flushes_.begin(), flush);
  if (!tick) return;
  for (OpenFlush& left : open_flushes_) left.saw_tick = true;
}

void Flusher::End(const FlushGoal& goal, bool reached) {
  pacer_.EndFlush();
  if (reached && goal.shrinks == shape_.shrinks()) commits_.ConfirmSize(goal.size);
}

bool Flusher::Reached(const FlushGoal& goal) const {
  if (monitor_.shut_down() || !lease_.lost().ok() || goal.attachment != lease_.attachment()) return false;
  return std::ranges::all_of(chunks_.active(),
                             [&](uint64_t index) { return chunks_.NumberDone(index, goal.number); });
}

// Waits until every mutation up to `number` is on W replicas.
Status Flusher::WaitDone(uint64_t number) {
  for (;;) {
    if (monitor_.shut_down()) return ShuttingDown();
    if (!lease_.lost().ok()) return lease_.lost();
    bool waiting = false;
    const int64_t now = monitor_.Now();
    for (uint64_t index : chunks_.active()) {
      ChunkState& chunk = chunks_.at(index);
      if (chunk.log.DoneThrough(number)) continue;
      CAIRN_RETURN_IF_ERROR(failures_.Check(chunk, now));
      waiting = true;
    }
    if (!waiting) return Status::Ok();
    const uint64_t attachment = lease_.attachment();
    if (monitor_.Wait(now + kNanosPerSecond)) return Interruption("the write quorum");
    if (attachment != lease_.attachment()) return LeaseGivenBack();
  }
}

}  // namespace cairn::client
