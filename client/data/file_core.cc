#include "client/data/file_core.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "client/interrupt.h"
#include "common/check.h"
#include "common/checksum.h"

namespace cairn::client {
namespace {
constexpr int64_t kPollNanos = 50 * kNanosPerMilli;
// So long without any answer a caller that helps goes on.
constexpr int64_t kRetryNanos = 100 * kNanosPerMilli;
constexpr int64_t kTickMs = 50;
}  // namespace

FileCore::FileCore(const FileDataContext& context, InodeId inode, uint64_t chunk_bytes)
    : context_(context),
      inode_(inode),
      chunk_bytes_(chunk_bytes),
      pool_(&context.transport->pool()),
      read_ahead_(context.options.read_ahead_bytes) {
  CAIRN_CHECK(chunk_bytes_ >= kBlockBytes && (chunk_bytes_ & (chunk_bytes_ - 1)) == 0,
              "chunks have a size that is a power of two");
}

void FileCore::AttachRead(uint64_t size, std::vector<ChunkPlace> known) {
  std::lock_guard lock(mu_);
  ResetLocked();
  mode_ = Mode::kRead;
  SetRecordedSizeLocked(size);
  for (ChunkPlace& place : known) InstallPlaceLocked(std::move(place));
  context_.waiter->NotifyAll(changed_);
}

void FileCore::AttachWrite(Epoch lease, uint64_t size, std::vector<ChunkPlace> known) {
  std::lock_guard lock(mu_);
  ResetLocked();
  mode_ = Mode::kWrite;
  lease_ = lease;
  SetRecordedSizeLocked(size);
  uncut_size_ = size % chunk_bytes_ == 0 ? 0 : size;
  for (ChunkPlace& place : known) InstallPlaceLocked(std::move(place));
  context_.waiter->NotifyAll(changed_);
}

bool FileCore::CleanLocked() const {
  return dirty_bytes_ == 0 && std::all_of(active_.begin(), active_.end(), [&](uint64_t index) { return chunks_.at(index)->clean(); });
}

void FileCore::Detach() {
  std::lock_guard lock(mu_);
  if (!CleanLocked()) {
    // Why it could not be written (disks are full, for example) says more than that it is gone, and may not have been told yet.
    const bool failed = std::any_of(active_.begin(), active_.end(), [&](uint64_t index) { return chunks_.at(index)->failed; });
    const bool known = failed && !write_error_.status.ok();
    const std::string lost = "the lease was lost with " + std::to_string(dirty_bytes_) +
                             " buffered bytes that the write quorum had not confirmed";
    write_error_.status = known ? Status(write_error_.status.code(), write_error_.status.message() + "; " + lost)
                                : Status(StatusCode::kIoError, lost);
    ++write_error_.number;
  }
  ResetLocked();
  context_.waiter->NotifyAll(changed_);
}

void FileCore::Shutdown() {
  Lock lock(mu_);
  ResetLocked();
  shut_down_ = true;
  context_.waiter->NotifyAll(changed_);
  while (background_ != 0) context_.waiter->WaitFor(changed_, mu_, kNanosPerSecond);
}

uint64_t FileCore::Size() const {
  std::lock_guard lock(mu_);
  return size_;
}

TimeSpec FileCore::Mtime() const {
  std::lock_guard lock(mu_);
  return mtime_;
}

uint64_t FileCore::DirtyBytes() const {
  std::lock_guard lock(mu_);
  return dirty_bytes_;
}

bool FileCore::Clean() const {
  std::lock_guard lock(mu_);
  return CleanLocked();
}

WriteError FileCore::LastWriteError() const {
  std::lock_guard lock(mu_);
  return write_error_;
}

PendingCommit FileCore::TakeCommit() {
  std::lock_guard lock(mu_);
  PendingCommit commit = std::exchange(commit_, {});
  // The master is not told of a length whose bytes may still be lost: others would read zeros there.
  const bool clean =
      std::all_of(active_.begin(), active_.end(), [&](uint64_t index) { return chunks_.at(index)->clean(); });
  const uint64_t size = clean ? size_ : std::min(size_, confirmed_size_);
  if (size != reported_size_) {
    commit.size = size;
    reported_size_ = size;
  }
  if (std::exchange(mtime_changed_, false)) commit.mtime = mtime_;
  return commit;
}

void FileCore::RestoreCommit(PendingCommit commit) {
  std::lock_guard lock(mu_);
  // The present size and time are at least as new as those that are put back.
  if (commit.size) reported_size_.reset();
  mtime_changed_ = mtime_changed_ || commit.mtime.has_value();
  // Chunks that were cut off meanwhile are not spoken of any more.
  const auto gone = [&](const auto& told) { return !index_of_.contains(told.chunk); };
  std::erase_if(commit.seals, gone);
  std::erase_if(commit.durable, gone);
  commit_.seals.insert(commit_.seals.begin(), commit.seals.begin(), commit.seals.end());
  commit_.durable.insert(commit_.durable.begin(), commit.durable.begin(), commit.durable.end());
}

// A writer that vanishes leaves the write lease and its open chunks on record. Their recovery gives the file the length that its
// last chunk has, and the present time if it grew (master/state/ops/configuration.cc).
bool FileCore::CommitIsRecoverable(bool times_too) const {
  std::lock_guard lock(mu_);
  if (mode_ != Mode::kWrite || !lost_.ok()) return false;
  if (size_ == reported_size_) return !times_too || !mtime_changed_;
  if (size_ == 0) return false;
  const auto last = chunks_.find((size_ - 1) / chunk_bytes_);
  if (last == chunks_.end()) return false;  // a hole at the end
  const ChunkState& chunk = *last->second;
  const bool open = chunk.writer != nullptr && !chunk.writer->never_begun();
  return open && chunk.index * chunk_bytes_ + chunk.length == size_;
}

void FileCore::Discard() {
  std::lock_guard lock(mu_);
  closing_ = true;
  for (auto& [index, chunk] : chunks_) DropDirtyLocked(*chunk);
  active_.clear();
  reported_size_ = size_;
  mtime_changed_ = false;
  context_.waiter->NotifyAll(changed_);
}

void FileCore::OnReconfigured(ChunkPlace place) {
  std::lock_guard lock(mu_);
  if (mode_ == Mode::kDetached) return;
  auto found = chunks_.find(place.index);
  if (found == chunks_.end()) return;
  ChunkState& chunk = *found->second;
  if (chunk.writer != nullptr) {
    if (chunk.place.chunk == place.chunk) ApplyConfigurationLocked(chunk, place);
  } else if (mode_ == Mode::kWrite && chunk.place.chunk != place.chunk) {
    // Under the write lease chunks come by announcements: that one was truncated away since.
  } else if (place.config.epoch > std::max(chunk.place.config.epoch, chunk.place.sealed.epoch)) {
    InstallPlaceLocked(std::move(place));  // a notice may come late: what is known here is newer then
  }
  context_.waiter->NotifyAll(changed_);
}

ChunkState& FileCore::ChunkLocked(uint64_t index) {
  std::unique_ptr<ChunkState>& slot = chunks_[index];
  if (slot == nullptr) slot = std::make_unique<ChunkState>(index, pool_);
  return *slot;
}

ChunkState* FileCore::FindByIdLocked(ChunkId chunk) {
  auto found = index_of_.find(chunk);
  if (found == index_of_.end()) return nullptr;
  auto state = chunks_.find(found->second);
  return state == chunks_.end() ? nullptr : state->second.get();
}

// What the master says about a chunk that is not being written here.
void FileCore::InstallPlaceLocked(ChunkPlace place) {
  ChunkState& chunk = ChunkLocked(place.index);
  if (chunk.writer != nullptr) return;  // this client knows better
  // An answer from before the chunk was opened again, or before the master heard of its seal: in that epoch nothing can be written any
  // more. What is known here holds, also if it was to be asked for: without a place the chunk would be taken for a hole.
  const bool unsealed = !place.sealed.epoch && chunk.place.sealed.epoch && chunk.place.sealed.epoch == place.config.epoch;
  if (place.chunk && chunk.place.chunk == place.chunk && (place.config.epoch < chunk.place.config.epoch || unsealed)) {
    chunk.place_known = true;
    return;
  }
  if (chunk.place.chunk != place.chunk) {
    ForgetTailLocked(chunk);
    if (chunk.place.chunk) index_of_.erase(chunk.place.chunk);
  }
  if (place.chunk) index_of_[place.chunk] = place.index;
  const Stamp held = place.sealed.epoch ? place.sealed : place.config.base;
  if (chunk.held() != held) chunk.sealed_durable = false;
  if (!chunk.sealed_durable) unsynced_.emplace(chunk.index, &chunk);
  CutLocked(chunk, place);
  const uint64_t length = chunk.log.LengthAfter(place.length);  // writes may have been buffered before it was known
  if (length != chunk.length) ForgetTailLocked(chunk);
  chunk.length = length;
  if (chunk.log.all_done()) chunk.allocated = place.allocated_bytes;
  chunk.allocated = std::max(chunk.allocated, place.allocated_bytes);
  chunk.place = std::move(place);
  chunk.place_known = true;
}

// A truncation that was not synced may have been lost with its replicas' power, while the master recorded the smaller size: bytes
// behind it, which nobody could see since, must not come to light when the file grows, nor give it a size when its writer vanishes.
// So the chunk is cut before anything is written to it. Likewise one that this client had sealed under its lease, and that went back, and one
// of which the master says that there is more than its length: a truncation went down with its writer.
void FileCore::CutLocked(ChunkState& chunk, const ChunkPlace& place) {
  if (mode_ != Mode::kWrite) return;
  std::optional<uint64_t> length;
  if (uncut_size_ != 0 && uncut_size_ / chunk_bytes_ == place.index) {
    length = uncut_size_ % chunk_bytes_;
    uncut_size_ = 0;
  } else if (chunk.place.chunk == place.chunk && chunk.place.sealed.epoch && place.sealed.epoch) {
    length = chunk.place.length;
  }
  const bool more = place.allocated_bytes >= place.length + kBlockBytes;
  if (more) length = std::min(length.value_or(place.length), place.length);
  if (!length || (place.length <= *length && !more)) return;
  chunk.log.PushFront({.kind = replication::MutationKind::kTruncate, .offset = *length, .number = next_number_++});
  if (chunk.waiting_since_ns == 0) chunk.waiting_since_ns = Now();
  active_.insert(chunk.index);
  ArmTickLocked();
}

void FileCore::InstallLayoutLocked(uint64_t first, uint64_t count, const std::vector<ChunkPlace>& places) {
  for (const ChunkPlace& place : places) InstallPlaceLocked(place);
  for (uint64_t index = first; index < first + count; ++index) {  // what the answer leaves out is a hole
    ChunkState& chunk = ChunkLocked(index);
    const bool told = std::any_of(places.begin(), places.end(), [&](const ChunkPlace& place) { return place.index == index; });
    // Under the write lease nobody else takes chunks away: an answer without one is older than its announcement.
    const bool newer = mode_ == Mode::kWrite && chunk.place.chunk;
    if (!told && !newer) {
      chunk.place = {.index = index};
      chunk.length = chunk.log.LengthAfter(0);
    }
    chunk.place_known = true;
  }
}

// Takes the chunk out of writing and forgets what was buffered for it.
void FileCore::DropDirtyLocked(ChunkState& chunk) {
  ForgetTailLocked(chunk);
  in_flight_bytes_ -= chunk.log.in_flight_bytes();
  retained_bytes_ -= chunk.log.done_bytes();
  ReleaseBudgetLocked(chunk.dirty.TruncateTo(0) + chunk.log.undone_bytes());
  chunk.log = MutationLog();
  chunk.held_sends.clear();
  chunk.writer.reset();
  chunk.waiting_since_ns = 0;
  chunk.sealing_since_ns = 0;
  chunk.activated = false;
}

void FileCore::ResetLocked() {
  for (auto& [index, chunk] : chunks_) DropDirtyLocked(*chunk);
  context_.clean_budget->Release(cache_.Clear());
  chunks_.clear();
  index_of_.clear();
  active_.clear();
  unsynced_.clear();
  read_ahead_.Reset();
  mode_ = Mode::kDetached;
  lease_ = {};
  lost_ = Status::Ok();
  closing_ = false;
  SetRecordedSizeLocked(size_);
  mtime_ = {};  // the cache knows it
  mtime_changed_ = false;
  commit_ = {};
  announces_ = 0;
  shrinking_from_ = kNoIndex;
  ++attachment_;
}

void FileCore::SetRecordedSizeLocked(uint64_t size) {
  size_ = size;
  confirmed_size_ = size;
  reported_size_ = size;
}

// The master or a quorum of replicas said that this client may not write any more. Everything waits for the
// owner to Detach.
void FileCore::LoseLeaseLocked(const Status& why) {
  if (lost_.ok()) lost_ = Status(StatusCode::kLeaseLost, why.message());
  context_.waiter->NotifyAll(changed_);
}

Status FileCore::CheckWritableLocked() const {
  if (shut_down_) return Status(StatusCode::kCancelled, "the client is shutting down");
  if (mode_ != Mode::kWrite) return Status(StatusCode::kLeaseLost, "the write lease is not held");
  if (!lost_.ok()) return lost_;
  if (closing_) return Status(StatusCode::kLeaseLost, "the write lease is being given back");
  return Status::Ok();
}

void FileCore::ReleaseBudgetLocked(uint64_t bytes) {
  if (bytes == 0) return;
  dirty_bytes_ -= bytes;
  const uint64_t aside = std::min(bytes, aside_bytes_);
  aside_bytes_ -= aside;
  if (aside != 0) context_.dirty_budget->ReleaseAside(aside);
  if (aside != bytes) context_.dirty_budget->Release(bytes - aside);
}

bool FileCore::WaitLocked(Lock& lock, int64_t deadline_ns) {
  const int64_t wait_ns = std::clamp<int64_t>(deadline_ns - Now(), 0, kPollNanos);
  AboutToWait();
  ++waits_;
  context_.waiter->WaitFor(changed_, mu_, wait_ns);
  --waits_;
  lock.unlock();
  const bool interrupted = context_.waiter->Interrupted();
  lock.lock();
  return interrupted;
}

bool FileCore::WaitForDisksLocked(Lock& lock, int64_t deadline_ns) {
  ++disk_waits_;
  const bool interrupted = WaitLocked(lock, deadline_ns);
  --disk_waits_;
  return interrupted;
}

bool FileCore::PauseLocked(Lock& lock, int64_t deadline_ns) {
  const int64_t until = std::min(deadline_ns, Now() + kRetryNanos);
  const uint64_t attachment = attachment_;
  while (Now() < until && !shut_down_ && lost_.ok() && attachment == attachment_) {
    if (WaitLocked(lock, until)) return true;
  }
  return false;
}

void FileCore::RunLocked(std::function<void()> work) {
  if (shut_down_) return;
  ++background_;
  context_.executor->Run([self = shared_from_this(), work = std::move(work)] {
    work();
    std::lock_guard lock(self->mu_);
    --self->background_;
    self->context_.waiter->NotifyAll(self->changed_);
  });
}

void FileCore::ArmTickLocked() {
  if (tick_armed_ || shut_down_ || (active_.empty() && open_flushes_.empty())) return;
  tick_armed_ = true;
  context_.executor->RunAfter(kTickMs, [weak = weak_from_this()] {
    if (auto self = weak.lock()) self->Tick();
  });
}

void FileCore::Tick() {
  EndedFlushes ended;
  std::lock_guard lock(mu_);
  tick_armed_ = false;
  EndOpenFlushesLocked(&ended, /*tick=*/true);
  if (!open_flushes_.empty()) ArmTickLocked();
  if (shut_down_ || mode_ != Mode::kWrite) return;
  const int64_t now = Now();
  MeasureRateLocked(now);
  if (now - last_write_ns_ >= kTickMs * kNanosPerMilli) LogAllLocked();  // do not hold data for long
  const std::vector<uint64_t> active(active_.begin(), active_.end());
  for (uint64_t index : active) {
    auto found = chunks_.find(index);
    if (found != chunks_.end()) TickChunkLocked(*found->second, now);
  }
  ArmTickLocked();
}

}  // namespace cairn::client
