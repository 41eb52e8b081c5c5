#include "client/write/announcer.h"

#include <algorithm>
#include <utility>

#include "client/layout/master_trouble.h"
#include "client/write/chunk_state.h"

namespace cairn::client {
namespace {

constexpr uint32_t kAnnounceAhead = 4;

}  // namespace

Announcer::Announcer(InodeId inode, MasterPort& master, FileMonitor& monitor, const FileShape& shape,
                     WriteEvents& events, LeaseState& lease, LayoutCache& layout, ChunkTable& chunks,
                     CommitTracker& commits)
    : inode_(inode),
      master_(master),
      monitor_(monitor),
      shape_(shape),
      events_(events),
      lease_(lease),
      layout_(layout),
      chunks_(chunks),
      commits_(commits) {}

void Announcer::Announce(uint64_t index) {
  if (index >= shape_.shrinking_from()) return;
  ChunkState& chunk = chunks_.Ensure(index);
  if (chunk.announcing || chunk.writable_under(lease_.epoch()) || monitor_.Now() < chunk.retry_at_ns) return;
  const ChunkState* previous = index == 0 ? nullptr : chunks_.Find(index - 1);
  const bool stream = previous != nullptr && previous->writer != nullptr;
  uint32_t count = 1;
  chunk.announcing = true;
  // The longer the file already is, the further it probably goes.
  while (stream && count < std::min<uint64_t>(kAnnounceAhead, index) &&
         index + count < shape_.shrinking_from()) {
    ChunkState& next = chunks_.Ensure(index + count);
    if (next.announcing || next.writable_under(lease_.epoch())) break;
    next.announcing = true;
    ++count;
  }
  SendAnnounce(index, count);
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

void Announcer::SendAnnounce(uint64_t first, uint32_t count) {
  ++announces_;
  // A chunk that was sealed under this lease is opened again only by a master that knows of the seal.
  monitor_.Run(
      [this, lease = lease_.epoch(), shrinks = shape_.shrinks(), first, count, seals = commits_.TakeSeals()] {
        const Result<std::vector<ChunkPlace>> places = master_.Announce(inode_, lease, first, count, seals);
        if (!places.ok() && !seals.empty()) RestoreSeals(lease, seals);
        OnAnnounced(lease, shrinks, first, count, places);
      });
}

void Announcer::RestoreSeals(Epoch lease, std::vector<SealedChunk> seals) {
  const FileLock lock(monitor_);
  if (monitor_.shut_down() || !lease_.writing() || lease_.epoch() != lease) return;
  commits_.Restore({.seals = std::move(seals)});
}

void Announcer::OnAnnounced(Epoch lease, uint64_t shrinks, uint64_t first, uint32_t count,
                            const Result<std::vector<ChunkPlace>>& places) {
  const FileLock lock(monitor_);
  if (monitor_.shut_down() || !lease_.writing() || lease_.epoch() != lease) return;
  --announces_;
  monitor_.NotifyAll();
  if (!places.ok() && EndsLease(places.code())) return lease_.Lose(places.status());
  // The file shrank meanwhile: these chunks may be gone at the master, or may have been placed after it.
  // Asking again settles it: what the master holds open under this lease has to be known here when it is
  // given back.
  if (places.ok() && shrinks != shape_.shrinks()) return SendAnnounce(first, count);
  if (places.ok()) {
    for (const ChunkPlace& place : *places) {
      if (place.index >= first && place.index < first + count) layout_.Install(place);
    }
  }
  for (uint64_t index = first; index < first + count; ++index) {
    ChunkState* found = chunks_.Find(index);
    if (found == nullptr) continue;  // truncated away meanwhile
    ChunkState& chunk = *found;
    chunk.announcing = false;
    if (chunk.writable_under(lease_.epoch())) {
      chunk.master_status = Status::Ok();
    } else {
      // Soon, if only the news of a seal has not got there yet.
      chunk.retry_at_ns = monitor_.Now() + (places.ok() && chunk.place.sealed.epoch ? 0 : kMasterRetryNanos);
      chunk.master_status = places.ok()
                                ? Status(StatusCode::kUnavailable, "the master did not place the chunk")
                                : places.status();
    }
    // Without a place the next tick tries again.
    if (chunk.writable_under(lease_.epoch())) events_.OnOpened(chunk);
  }
}

}  // namespace cairn::client
