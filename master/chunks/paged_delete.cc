#include "master/chunks/paged_delete.h"

#include <algorithm>
#include <utility>

#include "master/chunks/reconfigurations.h"
#include "master/log/id_allocator.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {

PagedDelete::PagedDelete(Deletes& owner, const Deletes::Deps& deps, const std::vector<InodeId>& files,
                         SessionId asking, int64_t timeout_ns, std::function<void(const Status&)> done)
    : owner_(owner), deps_(deps), asking_(asking), done_(std::move(done)), timeout_ns_(timeout_ns) {
  for (const InodeId inode : files) {
    const uint64_t volume = InodeRecordOf(deps_.meta, inode).value_or(proto::InodeRecord()).volume();
    files_.push_back({.inode = inode, .volume = volume, .snapshot = NewestSnapshot(deps_.meta, volume)});
  }
}

Progress PagedDelete::Step() {
  if (phase_ == Phase::kCommitted) return Progress::kFinished;
  if (phase_ == Phase::kAborting) return AbortNextPage();
  if (phase_ == Phase::kPreparing) Prepare();
  return Progress::kWaiting;
}

bool PagedDelete::Covers(InodeId inode, uint64_t index) const {
  return std::ranges::any_of(
      files_, [&](const File& file) { return file.inode == inode && index < file.asked_below; });
}

bool PagedDelete::Current() const {
  return !any_tombstoned_ || std::ranges::all_of(files_, [this](const File& file) {
    return NewestSnapshot(deps_.meta, file.volume) <= file.snapshot;
  });
}

void PagedDelete::Prepare() {
  for (; !pages_.empty() && pages_.front()->state() != DeleteProcedure::State::kPreparing;
       pages_.pop_front()) {
    if (pages_.front()->state() == DeleteProcedure::State::kRefused)
      return Decide(Status(pages_.front()->refusal()));
    pages_.front()->Committed();
    timeout_ns_ = deps_.options.write_timeout_ms * kNanosPerMilli;
    OnProgress();
  }
  if (files_asked_ == files_.size()) {
    if (pages_.empty()) Decide(Status::Ok());
  } else if (pages_.size() < kPagesInFlight) {
    AskNextPage();
  }
}

void PagedDelete::AskNextPage() {
  File& file = files_[files_asked_];
  const auto slots = ChunksOfInode(deps_.meta, file.inode, file.asked_below, deps_.options.slice_chunks);
  const std::vector<ChunkId> chunks = ChunksOnlyOf(deps_.meta, file.inode, slots);
  for (const ChunkId chunk : chunks) {
    if (owner_.MayStart(chunk) && deps_.reconfigurations.YieldsToDelete(chunk)) continue;
    if (busy_since_ns_ == 0) busy_since_ns_ = deps_.time.now();
    if (deps_.time.now() - busy_since_ns_ < timeout_ns_)
      return deps_.scheduler.WakeAt(deps_.time.now() + kBusyNanos, id);
    return Decide({StatusCode::kNoQuorum, "delete refused, the file stays whole: chunk " + ToString(chunk) +
                                              " is busy; see `cairn chunk explain`"});
  }
  busy_since_ns_ = 0;
  all_tombstoned_ &= chunks.size() == slots.size();
  any_tombstoned_ |= !chunks.empty();
  if (!chunks.empty()) {
    pages_.push_back(owner_.Start(chunks, timeout_ns_, id));
  } else if (pages_.empty()) {
    OnProgress();
  }
  if (!slots.empty()) file.asked_below = slots.back().index + 1;
  if (slots.size() < deps_.options.slice_chunks ||
      !deps_.options.rules.Hold(ServiceRule::kDeleteAsksAllPages))
    ++files_asked_;
  deps_.scheduler.Defer(id);
}

void PagedDelete::OnProgress() {
  for (const File& file : files_) deps_.broker.OnWorkAdvancing(file.inode, asking_);
}

void PagedDelete::Decide(const Status& outcome) {
  phase_ = Phase::kDecided;
  done_(outcome);
}

void PagedDelete::End(Phase phase) {
  phase_ = phase;
  for (const File& file : files_) deps_.scheduler.inodes().EndProgress(file.inode);
  deps_.scheduler.Wake(id);
}

void PagedDelete::Abort() {
  for (const auto& page : std::exchange(pages_, {})) page->Refuse();
  // One epoch for all pages: a later one would fence whoever writes or deletes the file next.
  abort_epoch_ = deps_.ids.NextEpoch();
  End(Phase::kAborting);
}

Progress PagedDelete::AbortNextPage() {
  constexpr int64_t kAbortPauseNanos = 20 * kNanosPerMilli;
  if (files_.empty() || !any_tombstoned_) return Progress::kFinished;
  if (deps_.time.now() < next_abort_ns_) return Progress::kWaiting;
  File& file = files_.back();
  // With a new snapshot, the delete is repeated at once and takes the live slots away.
  const uint64_t newest = NewestSnapshot(deps_.meta, file.volume);
  const SnapshotReader then(deps_.meta, file.volume, newest);
  const MetaReader& reader = newest > file.snapshot ? then : deps_.meta;
  auto slots = ChunksOfInode(reader, file.inode, file.aborted_below, deps_.options.slice_chunks);
  std::erase_if(slots, [&](const ChunkAt& at) { return at.index >= file.asked_below; });
  for (const ChunkAt& at : slots) {
    file.aborted_below = at.index + 1;
    const proto::ChunkRecord record = ChunkRecordOf(deps_.meta, at.chunk).value_or(proto::ChunkRecord());
    for (const uint32_t member : record.members())
      owner_.AbortStray(at.chunk, ServerId(member), abort_epoch_);
  }
  if (slots.empty()) files_.pop_back();
  next_abort_ns_ = deps_.time.now() + kAbortPauseNanos;
  deps_.scheduler.WakeAt(next_abort_ns_, id);
  return Progress::kWaiting;
}

}  // namespace cairn::master
