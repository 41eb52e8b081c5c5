#include "client/write/commit_tracker.h"

#include "client/write/chunk_state.h"

namespace cairn::client {

CommitTracker::CommitTracker(FileShape& shape, const LeaseState& lease, const LayoutCache& layout,
                             ChunkTable& chunks, ServiceRules rules)
    : shape_(shape), lease_(lease), layout_(layout), chunks_(chunks), rules_(rules) {}

void CommitTracker::Reset() {
  SetRecordedSize(shape_.size());
  mtime_ = {};  // the cache knows it
  mtime_changed_ = false;
  commit_ = {};
  durable_.clear();
}

void CommitTracker::SetRecordedSize(uint64_t size) {
  shape_.set_size(size);
  confirmed_size_ = size;
  reported_size_ = size;
  preallocated_bytes_ = 0;
  rewritten_bytes_ = std::min(rewritten_bytes_, size);
}

void CommitTracker::SetMtime(TimeSpec now) {
  mtime_ = now;
  mtime_changed_ = true;
}

void CommitTracker::NoteWrite(uint64_t offset, uint64_t length) {
  if (offset >= shape_.size()) return;
  overwritten_begin_ = overwritten_end_ == 0 ? offset : std::min(overwritten_begin_, offset);
  overwritten_end_ = std::max(overwritten_end_, offset + std::min(length, shape_.size() - offset));
}

void CommitTracker::NotePlacedWrite(uint64_t offset, uint64_t length) {
  if (offset <= rewritten_bytes_) rewritten_bytes_ = std::max(rewritten_bytes_, offset + length);
  NoteWrite(offset, length);
}

void CommitTracker::NotePreallocated(uint64_t size) {
  if (rules_.Hold(ServiceRule::kPreallocationStays)) preallocated_bytes_ = size;
}

void CommitTracker::DiscardAttributes() {
  reported_size_ = shape_.size();
  mtime_changed_ = false;
}

void CommitTracker::SetDurable(const DurableChunk& reached) { durable_[reached.chunk] = reached.stamp; }

void CommitTracker::ForgetRemovedChunks() {
  std::erase_if(commit_.seals, [&](const SealedChunk& seal)
                                   CAIRN_REQUIRES(FileRole::kLock) { return !layout_.Contains(seal.chunk); });
  std::erase_if(durable_, [&](const auto& entry)
                              CAIRN_REQUIRES(FileRole::kLock) { return !layout_.Contains(entry.first); });
}

PendingCommit CommitTracker::Take() {
  constexpr size_t kMaxTimedChunks = 64;
  PendingCommit commit = std::exchange(commit_, {});
  for (const auto& [chunk, stamp] : std::exchange(durable_, {})) commit.durable.push_back({chunk, stamp});
  // The master is not told of a length whose bytes may still be lost: others would read zeros there.
  const bool clean = chunks_.AllClean();
  const uint64_t size = clean ? shape_.size() : std::min(shape_.size(), confirmed_size_);
  if (size != reported_size_) {
    commit.size = size;
    reported_size_ = size;
  }
  if (std::exchange(mtime_changed_, false)) commit.mtime = mtime_;
  commit.overwritten_begin = overwritten_begin_;
  commit.overwritten_end = overwritten_end_;
  commit.preallocated_bytes = preallocated_bytes_;
  if (!rules_.Hold(ServiceRule::kLostEndIsCut)) commit.preallocated_bytes.reset();
  if (clean) commit.rewritten_bytes = rewritten_bytes_;
  if (!clean || !rules_.Hold(ServiceRule::kTimesCoverChunks)) return commit;
  for (const uint64_t index : chunks_.open()) {
    if (commit.timed_chunks.size() == kMaxTimedChunks) break;
    const ChunkState& chunk = chunks_.at(index);
    if (chunk.writer != nullptr && !chunk.writer->never_begun())
      commit.timed_chunks.emplace_back(chunk.place.chunk, chunk.writer->last_seq());
  }
  return commit;
}

void CommitTracker::Restore(PendingCommit commit) {
  // The present size and time are at least as new as those that are put back.
  if (commit.size) reported_size_.reset();
  mtime_changed_ = mtime_changed_ || commit.mtime.has_value();
  // Leave out chunks that a truncation has removed meanwhile.
  const auto gone = [&](const auto& told)
                        CAIRN_REQUIRES(FileRole::kLock) { return !layout_.Contains(told.chunk); };
  std::erase_if(commit.seals, gone);
  std::erase_if(commit.durable, gone);
  commit_.seals.insert(commit_.seals.begin(), commit.seals.begin(), commit.seals.end());
  for (const DurableChunk& told : commit.durable)
    durable_[told.chunk] = std::max(durable_[told.chunk], told.stamp);
}

// A writer that vanishes leaves the write lease and its open chunks on record. Their recovery gives the file
// the length that its last chunk has, and the present time if it grew (master/state/ops/configuration.cc).
bool CommitTracker::IsRecoverable(bool times_too) const {
  if (!lease_.writing() || !lease_.lost().ok()) return false;
  if (shape_.size() == reported_size_) return !times_too || !mtime_changed_;
  if (shape_.size() == 0) return false;
  const ChunkState* last = chunks_.Find((shape_.size() - 1) / shape_.chunk_bytes());
  if (last == nullptr) return false;  // a hole at the end
  const ChunkState& chunk = *last;
  const bool open = chunk.writer != nullptr && !chunk.writer->never_begun();
  return open && chunk.index * shape_.chunk_bytes() + chunk.length == shape_.size();
}

}  // namespace cairn::client
