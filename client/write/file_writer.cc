#include "client/write/file_writer.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <vector>

#include "client/layout/master_trouble.h"
#include "client/write/chunk_state.h"
#include "common/checksum.h"

namespace cairn::client {
namespace {

using replication::MutationKind;

// Bounds on one file besides those in bytes: extents and unconfirmed mutations, the chunks that have such
// mutations, and the chunks whose extents are held back in the hope that they grow.
constexpr size_t kMaxPieces = 8192;
constexpr size_t kMaxUnconfirmedChunks = 1024;
constexpr size_t kMaxBufferedChunks = 256;

}  // namespace

Status CheckWriteEnd(uint64_t offset, uint64_t length) {
  if (offset + length >= offset && offset + length <= kMaxFileBytes) return Status::Ok();
  return {StatusCode::kFileTooLarge, "the write ends beyond the largest file size"};
}

size_t FirstPieceBytes(uint64_t offset, size_t length, uint64_t chunk_bytes) {
  const uint64_t slot_bytes = chunk_bytes == 0 ? kSlotBytes : std::min(kSlotBytes, chunk_bytes);
  return std::min<uint64_t>(length, slot_bytes - offset % slot_bytes);
}

FileWriter::FileWriter(const FileDataOptions& options, DataCounters& counters, net::BufferPool* pool,
                       FileMonitor& monitor, FileShape& shape, ChangeListener& changes, LeaseState& lease,
                       LayoutCache& layout, ChunkTable& chunks, WriteBudget& budget, CommitTracker& commits,
                       WriteTicker& ticker, WriteBuffer& buffer, PlaceTracker& places,
                       WriteFailures& failures, Announcer& announcer, SendWindow& window, StallClock& stalls,
                       AppendOrder& order)
    : options_(options),
      counters_(counters),
      pool_(pool),
      monitor_(monitor),
      shape_(shape),
      changes_(changes),
      lease_(lease),
      layout_(layout),
      chunks_(chunks),
      budget_(budget),
      commits_(commits),
      ticker_(ticker),
      buffer_(buffer),
      places_(places),
      failures_(failures),
      announcer_(announcer),
      window_(window),
      stalls_(stalls),
      order_(order) {}

Status FileWriter::Write(uint64_t offset, std::span<const std::byte> data, TimeSpec now) {
  if (data.empty()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(CheckWriteEnd(offset, data.size()));
  counters_.bytes_written += data.size();
  const uint64_t slot_bytes = std::min(kSlotBytes, shape_.chunk_bytes());
  while (!data.empty()) {
    const size_t n = FirstPieceBytes(offset, data.size(), shape_.chunk_bytes());
    const std::span<const std::byte> piece = data.first(n);
    const uint64_t in_chunk = offset % shape_.chunk_bytes();
    net::PooledBuffer whole_slot;
    const FileLock lock(monitor_);
    if (offset + n > shape_.size()) CAIRN_RETURN_IF_ERROR(places_.KnowTail());
    CAIRN_RETURN_IF_ERROR(AdmitWrite(n));
    if (n == slot_bytes) {  // large: copied without the lock, becomes a mutation as it is
      monitor_.Unlocked([&] {
        whole_slot = pool_->Acquire(n);
        std::memcpy(whole_slot.bytes.data(), piece.data(), n);
      });
      if (const Status writable = lease_.CheckWritable(); !writable.ok()) {
        budget_.Release(n);  // no chunk owns this charge yet
        return writable;
      }
    }
    ChunkState& chunk = chunks_.Ensure(offset / shape_.chunk_bytes());
    if (n == slot_bytes) {
      if (chunk.dirty.Overlaps(in_chunk, n)) buffer_.LogDirty(chunk, true);
      buffer_.LogWrite(chunk, in_chunk, whole_slot.Share());
    } else {
      buffer_.Add(chunk, in_chunk, piece, slot_bytes);
    }
    commits_.NotePlacedWrite(offset, n);
    shape_.GrowTo(offset + n);
    Touch(now);
    changes_.OnChanged(offset, offset + n);
    window_.PrepareAndPump(chunk);
    if (chunks_.buffered().size() > kMaxBufferedChunks) window_.PrepareAndPumpAll();
    ticker_.ArmIfActive();
    data = data.subspan(n);
    offset += n;
  }
  return Status::Ok();
}

Status FileWriter::WriteWhole(uint64_t offset, std::span<const std::byte> data, TimeSpec now,
                              const std::shared_ptr<AppendCall>& call) {
  CAIRN_RETURN_IF_ERROR(CheckWriteEnd(offset, data.size()));
  counters_.bytes_written += data.size();
  const bool whole = data.size() <= kWholeAppendBytes;
  while (!data.empty()) {
    const size_t n = whole ? data.size() : FirstPieceBytes(offset, data.size(), kSlotBytes);
    const uint64_t end = offset + n;
    const FileLock lock(monitor_);
    CAIRN_RETURN_IF_ERROR(BufferAppend(offset, data.first(n), call));
    commits_.NoteWrite(offset, n);
    shape_.GrowTo(end);
    Touch(now);
    changes_.OnChanged(offset, end);
    const bool may_grow = buffer_.RunTakes(end, 1) || (call && buffer_.AppendTakes(end, 1));
    if (!may_grow) window_.PrepareAndPumpAll();
    ticker_.ArmIfActive();
    data = data.subspan(n);
    offset = end;
  }
  return Status::Ok();
}

Status FileWriter::BufferAppend(uint64_t offset, std::span<const std::byte> data,
                                const std::shared_ptr<AppendCall>& call) {
  if (call && call == buffer_.OpenCall() && buffer_.AppendTakes(offset, data.size())) {
    CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
    budget_.Overdraw(data.size());  // making room could mean sending the call's first part alone
    buffer_.ExtendAppend(data);
    return Status::Ok();
  }
  CAIRN_RETURN_IF_ERROR(places_.KnowTail());
  // Before the wait for room, which these bytes may occupy, and again for what other threads wrote during it.
  if (!buffer_.RunTakes(offset, data.size())) window_.PrepareAndPumpAll();
  CAIRN_RETURN_IF_ERROR(AdmitWrite(data.size()));
  // Another thread may have attached a new lease since the caller asked for the size.
  if (offset != shape_.size() && last_write_attachment_ != lease_.attachment()) {
    budget_.Release(data.size());
    return {StatusCode::kLeaseLost, "the end of the file moved while its lease was away"};
  }
  if (!buffer_.RunTakes(offset, data.size())) window_.LogAndPumpAll();
  buffer_.BeginAppend(offset, data, call);
  return Status::Ok();
}

bool FileWriter::IsIdle(int64_t now_ns) const {
  const int64_t idle_ns = now_ns - last_write_ns_;
  if (idle_ns < WriteTicker::kTickMs * kNanosPerMilli) return false;
  const std::shared_ptr<AppendCall> call = buffer_.OpenCall();
  return !call || idle_ns >= kUnfinishedAppendNanos || call->SeemsEnded();
}

Status FileWriter::Zero(uint64_t offset, uint64_t length, TimeSpec now) {
  CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
  if (offset >= shape_.size()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(ZeroRange(offset, length));
  Touch(now);
  ticker_.ArmIfActive();
  return Status::Ok();
}

// Opening a frozen chunk forks it, which can fail. That must be over before the master is asked to truncate,
// because a request that its caller gives up counts as carried out.
Status FileWriter::OpenChunkToCut(uint64_t size) {
  const uint64_t index = size / shape_.chunk_bytes();
  const int64_t began_ns = monitor_.Now();
  for (bool asked = false;;) {
    const ChunkState& chunk = chunks_.Ensure(index);
    if (!chunk.place.sealed.epoch || chunk.writable_under(lease_.epoch())) return Status::Ok();
    if (chunk.place.length <= size % shape_.chunk_bytes() && chunk.log.all_done()) return Status::Ok();
    const Status& answer = chunk.master_status;
    if (asked && !chunk.announcing && !answer.ok() && answer.code() != StatusCode::kUnavailable)
      return answer;
    if (stalls_.Expired(began_ns))
      return {StatusCode::kTimeout, "the chunk to truncate could not be opened; see `cairn status`"};
    announcer_.Announce(index);
    asked |= chunk.announcing;
    if (monitor_.Wait(monitor_.Now() + kMasterRetryNanos))
      return {StatusCode::kInterrupted, "interrupted before a truncation"};
    CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
  }
}

Result<uint64_t> FileWriter::TruncationSeq(uint64_t size) {
  CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
  if (size >= shape_.size()) return uint64_t{0};
  // Opening the chunks of a large hole would outlast the wait below.
  if (chunks_.unconfirmed_chunks() > kMaxUnconfirmedChunks + kMaxBufferedChunks)
    CAIRN_RETURN_IF_ERROR(WaitForRoom(0));
  shape_.BeginShrink((size + shape_.chunk_bytes() - 1) / shape_.chunk_bytes());
  const int64_t began_ns = monitor_.Now();
  Status ready;
  // Announcements come before the truncation at the master.
  while (ready.ok() && (announcer_.busy() || order_.declaring()) && !stalls_.Expired(began_ns)) {
    if (monitor_.Wait(monitor_.Now() + kNanosPerSecond))
      ready = Status(StatusCode::kInterrupted, "interrupted before a truncation");
    if (ready.ok()) ready = lease_.CheckWritable();
  }
  if (ready.ok() && size % shape_.chunk_bytes() == 0) return uint64_t{0};
  if (ready.ok()) ready = places_.PlaceForChange(size / shape_.chunk_bytes());
  if (ready.ok()) ready = OpenChunkToCut(size);
  if (!ready.ok()) {
    CancelTruncation();
    return ready;
  }
  ChunkState& chunk = chunks_.Ensure(size / shape_.chunk_bytes());
  buffer_.LogDirty(chunk, true);
  window_.Pump(chunk);
  // Even with nothing to truncate, or no chunk yet (it may be being announced): the master may trust the
  // chunk's length again from the next mutation on.
  const uint64_t last = chunk.writer != nullptr                ? chunk.writer->last_seq()
                        : chunk.writable_under(lease_.epoch()) ? chunk.place.config.base.seq
                                                               : chunk.place.sealed.seq;
  return last + chunk.log.not_submitted() + 1;
}

void FileWriter::CancelTruncation() {
  shape_.EndShrink();
  window_.LogAndPumpAll();
}

Status FileWriter::Truncate(uint64_t size, TimeSpec now) {
  if (size >= shape_.size()) {
    CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
    shape_.EndShrink();
    if (size > shape_.size()) {
      CAIRN_RETURN_IF_ERROR(places_.KnowTail());
      commits_.NotePreallocated(size);
    }
    shape_.GrowTo(size);
    Touch(now);
    return Status::Ok();
  }
  const uint64_t boundary = size / shape_.chunk_bytes();
  const uint64_t rest = size % shape_.chunk_bytes();
  shape_.CountShrink();
  shape_.BeginShrink(boundary + (rest != 0 ? 1 : 0));  // also while the layout is asked for
  if (const Status ready = rest == 0 ? lease_.CheckWritable() : places_.PlaceForChange(boundary); !ready.ok())
    return GiveUpShrinking(size, ready);
  buffer_.LogRun();
  order_.OnTruncated(size);
  const uint64_t first_gone = rest == 0 ? boundary : boundary + 1;
  for (auto it = chunks_.lower_bound(first_gone); it != chunks_.end(); ++it) {
    buffer_.Drop(it->second);
  }
  chunks_.EraseFrom(first_gone);
  commits_.ForgetRemovedChunks();
  if (rest != 0) {
    ChunkState& chunk = chunks_.Ensure(boundary);
    budget_.Release(chunk.dirty.TruncateTo(rest));
    buffer_.LogDirty(chunk, true);
    if (chunk.length > rest) buffer_.Log(chunk, MutationKind::kTruncate, rest, 0, {});
    window_.Pump(chunk);
  }
  shape_.EndShrink();
  window_.PumpBlocked();
  places_.OnShrunk();
  commits_.SetRecordedSize(size);  // the master has logged it
  Touch(now);
  changes_.OnAllChanged();
  ticker_.ArmIfActive();
  monitor_.NotifyAll();
  return Status::Ok();
}

// The master has dropped chunks that are still known here, so writing cannot go on. It may yet accept a
// commit of this lease, and the old size in it would extend the file with zeros.
Status FileWriter::GiveUpShrinking(uint64_t size, const Status& why) {
  shape_.EndShrink();
  if (!lease_.writing()) return why;
  commits_.SetRecordedSize(size);
  lease_.Lose(why);
  return lease_.lost();
}

uint64_t FileWriter::WriteStaged(uint64_t offset, const std::shared_ptr<StagedPiece>& piece, TimeSpec now) {
  ChunkState& chunk = chunks_.Ensure(offset / shape_.chunk_bytes());
  if (chunk.dirty.Overlaps(piece->offset, piece->length)) buffer_.LogDirty(chunk, true);
  buffer_.Log(chunk, MutationKind::kWrite, piece->offset, piece->length, {}, piece);
  const uint64_t number = buffer_.last_number();
  counters_.bytes_copied += piece->length;
  NoteCopied(offset, piece->length, now);
  window_.Pump(chunk);
  return number;
}

Status FileWriter::WriteHole(uint64_t offset, uint64_t length, TimeSpec now) {
  if (offset < shape_.size()) CAIRN_RETURN_IF_ERROR(ZeroRange(offset, length));
  CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
  if (offset + length > shape_.size()) commits_.NotePreallocated(offset + length);
  NoteCopied(offset, length, now);
  return Status::Ok();
}

bool FileWriter::HasRoom(uint64_t bytes, bool waited) const {
  // A writer that had to wait resumes with room for a batch, not for a single write.
  const size_t quarters = waited ? 3 : 4;
  if (chunks_.pieces() >= kMaxPieces / 4 * quarters ||
      chunks_.unconfirmed_chunks() >= kMaxUnconfirmedChunks / 4 * quarters)
    return false;
  if (budget_.dirty_bytes() == 0) return true;
  if (budget_.dirty_bytes() + bytes > budget_.most_dirty_bytes()) return false;
  // Pausing for a slow member lowers the measured rate. The whole buffer hides that pause from the caller.
  if (budget_.retained_bytes() > options_.laggard_bytes / 4) return true;
  // The smallest write occupies a block of memory. With nothing ready to be sent, a slot may be filled first.
  const uint64_t used = std::max<uint64_t>(budget_.dirty_bytes(), chunks_.pieces() * kBlockBytes);
  return used < budget_.share().dirty_bytes + (chunks_.any_blocked() ? 0 : kSlotBytes);
}

Status FileWriter::WaitForRoom(uint64_t bytes) {
  for (bool waited = false;; waited = true) {
    CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
    CAIRN_RETURN_IF_ERROR(failures_.CheckAll());
    if (HasRoom(bytes, waited)) return Status::Ok();
    if (!chunks_.any_blocked() && window_.PrepareAndPumpAll()) continue;  // room may have come meanwhile
    if (monitor_.Wait(monitor_.Now() + kNanosPerSecond)) {
      return Status(StatusCode::kInterrupted, "interrupted while waiting to buffer a write");
    }
  }
}

// Waits until the file may buffer `bytes` more, and charges them to the budget of all files.
Status FileWriter::AdmitWrite(uint64_t bytes) {
  for (int64_t began_ns = 0;;) {
    CAIRN_RETURN_IF_ERROR(WaitForRoom(bytes));
    Status charged = budget_.Acquire(bytes, WriteTicker::kTickMs);
    if (charged.ok()) break;
    if (charged.code() != StatusCode::kTimeout) return charged;
    if (began_ns == 0) began_ns = monitor_.Now();
    // Files that stall make room after one timeout (WriteBudget::SetAside), so this wait is a little longer.
    const int64_t progress_ns = std::max(began_ns, budget_.client_progress_ns());
    if (stalls_.Expired(progress_ns + PatienceNanos(options_) / 5)) {
      return Status(StatusCode::kTimeout, "no room for buffered data: none of " +
                                              std::to_string(budget_.client_dirty_bytes()) +
                                              " buffered bytes was confirmed for " +
                                              std::to_string(options_.write_timeout_ms) + " ms");
    }
  }
  if (const Status writable = lease_.CheckWritable(); !writable.ok()) {  // things changed meanwhile
    budget_.Release(bytes);
    return writable;
  }
  return Status::Ok();
}

Status FileWriter::ZeroRange(uint64_t offset, uint64_t length) {
  const uint64_t end = offset + std::min(length, shape_.size() - offset);
  const uint64_t last = (end - 1) / shape_.chunk_bytes();
  CAIRN_RETURN_IF_ERROR(layout_.LoadExisting(offset / shape_.chunk_bytes(), last));
  // A hole may span more chunks than can be counted: only those that are there matter.
  std::vector<uint64_t> indexes;
  for (auto it = chunks_.lower_bound(offset / shape_.chunk_bytes()); it != chunks_.end() && it->first <= last;
       ++it)
    indexes.push_back(it->first);
  // All waiting comes before the first change, since a call that loses its lease is repeated whole.
  const auto known = [this](uint64_t index) CAIRN_REQUIRES(FileRole::kLock) { return layout_.Find(index); };
  do {
    for (const uint64_t index : indexes) CAIRN_RETURN_IF_ERROR(places_.PlaceForChange(index));
  } while (!std::ranges::all_of(indexes, known));
  for (const uint64_t index : indexes) {
    const uint64_t chunk_begin = index * shape_.chunk_bytes();
    const uint64_t in_chunk = std::max(offset, chunk_begin) - chunk_begin;
    const uint64_t n = std::min(end - chunk_begin, shape_.chunk_bytes()) - in_chunk;
    ChunkState& chunk = chunks_.Ensure(index);
    buffer_.LogDirty(chunk, true);
    if (in_chunk < chunk.length) {
      buffer_.Log(chunk, MutationKind::kZero, in_chunk, std::min(n, chunk.length - in_chunk), {});
    }
    commits_.NoteWrite(chunk_begin + in_chunk, n);
    changes_.OnChanged(chunk_begin + in_chunk, chunk_begin + in_chunk + n);
    window_.Pump(chunk);
  }
  return Status::Ok();
}

void FileWriter::Touch(TimeSpec now) {
  commits_.SetMtime(now);
  last_write_attachment_ = lease_.attachment();
  last_write_ns_ = monitor_.Now();
}

void FileWriter::NoteCopied(uint64_t offset, uint64_t length, TimeSpec now) {
  commits_.NotePlacedWrite(offset, length);
  shape_.GrowTo(offset + length);
  Touch(now);
  changes_.OnChanged(offset, offset + length);
  ticker_.ArmIfActive();
}

}  // namespace cairn::client
