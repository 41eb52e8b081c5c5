#include "client/write/announcer.h"

#include <algorithm>
#include <utility>

#include "client/layout/master_trouble.h"
#include "client/write/chunk_state.h"

namespace cairn::client {
namespace {

constexpr uint32_t kAnnounceAhead = 4;
constexpr size_t kAnnounceBatch = 64;
constexpr uint32_t kAnnounceWorkers = 4;
// A punched hole queues all its chunks at once. Their timeouts begin when they leave the queue.
constexpr size_t kMostAwaitedChunks = 1280;

}  // namespace

Announcer::Announcer(InodeId inode, MasterPort& master, FileMonitor& monitor, const FileShape& shape,
                     WriteEvents& events, LeaseState& lease, LayoutCache& layout, ChunkTable& chunks,
                     CommitTracker& commits, Transport& transport)
    : inode_(inode),
      master_(master),
      monitor_(monitor),
      shape_(shape),
      events_(events),
      lease_(lease),
      layout_(layout),
      chunks_(chunks),
      commits_(commits),
      transport_(transport) {}

void Announcer::Announce(uint64_t index, Need need) {
  if (index >= shape_.shrinking_from()) return;
  ChunkState& chunk = chunks_.Ensure(index);
  if (chunk.announcing || chunk.writable_under(lease_.epoch()) || monitor_.Now() < chunk.retry_at_ns) return;
  if (need == Need::kAhead && chunk.left_sealed) return;
  const ChunkState* previous = index == 0 ? nullptr : chunks_.Find(index - 1);
  const bool stream = previous != nullptr && previous->writer != nullptr && previous->streaming;
  uint32_t count = 1;
  chunk.announcing = true;
  // The longer the file already is, the further it probably goes.
  while (stream && count < std::min<uint64_t>(kAnnounceAhead, index) &&
         index + count < shape_.shrinking_from()) {
    ChunkState& next = chunks_.Ensure(index + count);
    if (next.announcing || next.left_sealed || next.writable_under(lease_.epoch())) break;
    next.announcing = true;
    ++count;
  }
  chunk.announce_queued = true;
  Enqueue({index, count, need == Need::kAhead});
}

bool Announcer::OpenForCopy(uint64_t index, bool* refused) {
  ChunkState& chunk = chunks_.Ensure(index);
  if (chunk.writable_under(lease_.epoch())) return true;
  if (!chunk.announcing && !chunk.master_status.ok()) {
    *refused = true;
  } else {
    Announce(index);
  }
  return false;
}

void Announcer::Reset() {
  announces_ = 0;
  queue_.clear();
  workers_ = 0;
  worker_starting_ = false;
}

void Announcer::Enqueue(ChunkRange range) {
  ++announces_;
  queue_.push_back(range);
  StartWorker();
}

void Announcer::StartWorker() {
  if (queue_.empty() || worker_starting_ || workers_ == kAnnounceWorkers) return;
  if (chunks_.unconfirmed_chunks() > queue_.size() + kMostAwaitedChunks) return;
  ++workers_;
  worker_starting_ = true;
  monitor_.Run([this, attachment = lease_.attachment()] { Work(attachment); });
}

void Announcer::Work(uint64_t attachment) {
  const FileLock lock(monitor_);
  if (monitor_.shut_down() || attachment != lease_.attachment()) return;
  worker_starting_ = false;
  const std::vector<ChunkRange> ranges = TakeBatch();
  StartWorker();
  const Epoch lease = lease_.epoch();
  const uint64_t shrinks = shape_.shrinks();
  // A chunk that was sealed under this lease is opened again only by a master that knows of the seal.
  std::vector<SealedChunk> seals = commits_.TakeSeals();
  auto answers = monitor_.Unlocked([&] { return master_.AnnounceEach(inode_, lease, ranges, seals); });
  if (monitor_.shut_down() || attachment != lease_.attachment()) return;
  if (!answers.front().ok()) commits_.Restore({.seals = std::move(seals)});
  const Transport::Gather gather(&transport_, Transport::Leaving::kByTheLoop);
  for (size_t i = 0; i < ranges.size(); ++i) OnAnnounced(shrinks, ranges[i], std::move(answers[i]));
  --workers_;
  StartWorker();
}

std::vector<ChunkRange> Announcer::TakeBatch() {
  std::vector<ChunkRange> ranges;
  for (; !queue_.empty() && ranges.size() < kAnnounceBatch; queue_.pop_front()) {
    ranges.push_back(queue_.front());
    ChunkState* chunk = chunks_.Find(queue_.front().first);
    if (chunk == nullptr) continue;
    chunk->announce_queued = false;
    if (chunk->master_status.ok()) chunk->moved_ns = monitor_.Now();  // a retry is no progress
  }
  return ranges;
}

void Announcer::OnAnnounced(uint64_t shrinks, ChunkRange range, Result<std::vector<ChunkPlace>> places) {
  const auto [first, count, ahead] = range;
  --announces_;
  if (!places.ok() && EndsLease(places.code())) return lease_.Lose(places.status());
  // The file shrank meanwhile: these chunks may be gone at the master, or may have been placed after it.
  // Asking again settles it: what the master holds open under this lease has to be known here when it is
  // given back.
  if (places.ok() && shrinks != shape_.shrinks()) return Enqueue(range);
  if (places.ok()) {
    for (ChunkPlace& place : *places) {
      if (place.index >= first && place.index < first + count) layout_.Install(std::move(place));
    }
  }
  for (uint64_t index = first; index < first + count; ++index) {
    ChunkState* found = chunks_.Find(index);
    if (found == nullptr) continue;  // truncated away meanwhile
    ChunkState& chunk = *found;
    chunk.announcing = false;
    chunk.left_sealed = places.ok() && (ahead || index != first) && chunk.place.sealed.epoch &&
                        !chunk.writable_under(lease_.epoch());
    if (chunk.writable_under(lease_.epoch())) {
      chunk.master_status = Status::Ok();
    } else if (chunk.left_sealed) {
      if (chunk.log.not_submitted() != 0) Announce(index);
    } else {
      // Retry at once if the master has merely not received the seal yet.
      chunk.retry_at_ns =
          monitor_.Now() +
          (places.ok() && chunk.place.sealed.epoch ? 0 : MasterRetryNanos(chunks_.unconfirmed_chunks()));
      chunk.master_status = places.ok()
                                ? Status(StatusCode::kUnavailable, "the master did not place the chunk")
                                : places.status();
    }
    // Without a place the next tick tries again.
    if (chunk.writable_under(lease_.epoch())) events_.OnOpened(chunk);
  }
}

}  // namespace cairn::client
