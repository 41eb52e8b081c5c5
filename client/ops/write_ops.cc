#include "client/ops/write_ops.h"

#include <algorithm>
#include <mutex>
#include <shared_mutex>
#include <utility>

#include "client/files/append_hold.h"
#include "client/interrupt.h"
#include "client/write/file_writer.h"
#include "client/write_origin.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

// A request that got no answer.
bool MayBeCarriedOut(StatusCode code) {
  return code == StatusCode::kInterrupted || code == StatusCode::kTimeout || code == StatusCode::kMayHaveCommitted ||
         code == StatusCode::kUnavailable;
}

Remainder RemainderOf(Status status) {
  if (status.ok()) return nullptr;
  return [status = std::move(status)] { return status; };
}

}  // namespace

WriteOps::WriteOps(Session* session, LeaseCache* cache, MasterCalls* master, WrittenFileSet* written,
                   HandleTable* handles, LeaseGate* gate, KernelInvalidator* kernel, LeaseLowering* lowering,
                   SyncOps* syncs, const Clock* clock, ClientRules rules, int64_t request_timeout_ms,
                   std::function<void(Sender)> send_held)
    : session_(session),
      cache_(cache),
      master_(master),
      written_(written),
      handles_(handles),
      gate_(gate),
      kernel_(kernel),
      lowering_(lowering),
      syncs_(syncs),
      clock_(clock),
      rules_(rules),
      request_timeout_ms_(request_timeout_ms),
      send_held_(std::move(send_held)) {}

Result<uint64_t> WriteOps::Write(Handle number, uint64_t offset, std::span<const std::byte> data,
                                 const std::optional<StatusFlags>& now) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.write) return BadHandle();
  const StatusFlags flags = FlagsNow(*handle, now);
  const uint64_t errors = flags.direct || flags.sync ? handle->file->data->LastWriteError().number : 0;
  CAIRN_RETURN_IF_ERROR(handles_->TakeError(*handle));
  const uint64_t asked = offset;
  const Status written = WriteFile(*handle, &offset, data, flags.append);
  // A kernel that believed the end to be elsewhere has put the bytes into its pages there.
  if (offset != asked) kernel_->InvalidateLater(handle->file->inode);
  CAIRN_RETURN_IF_ERROR(AfterWrite(*handle, written, flags, errors, offset, data.size()));
  return offset;
}

Status WriteOps::WriteFile(OpenHandle& handle, uint64_t* offset, std::span<const std::byte> data, bool append) {
  WriteOrigin* const origin = WriteOriginScope::Current();
  { OpenFile& file = *handle.file; const MutexLock lock(file.mu);
if (append) file.turn.OnAppendOrLock();
file.turn.OnWrite(std::chrono::steady_clock::now() - file.left); }
RequestedWrite write{.offset = *offset, .length = data.size(), .append = append};
  size_t done = 0;
  if (origin == nullptr) return TryWrite(handle, offset, data, &done, write, /*unchecked=*/false).status();
  if (!NeedsPlacement(handle, write, cache_->Lease(handle.file->inode))) {
    CAIRN_ASSIGN_OR_RETURN(const bool written, TryWrite(handle, offset, data, &done, write, /*unchecked=*/!append));
    if (written) return Status::Ok();
  }
  CAIRN_ASSIGN_OR_RETURN(write.append, AskWhetherAppends(handle, write, *origin));
  return TryWrite(handle, offset, data, &done, write, /*unchecked=*/false).status();
}

Result<bool> WriteOps::TryWrite(OpenHandle& handle, uint64_t* offset, std::span<const std::byte> data, size_t* done,
                                const RequestedWrite& write, bool unchecked) {
  const FilePtr& file = handle.file;
  const bool append = write.append;
  WriteOrigin* const origin = WriteOriginScope::Current();
  AppendPiece piece(*file, append ? origin : nullptr);
  CAIRN_RETURN_IF_ERROR(piece.AwaitRecalls());
  Status status;
  WriteCredit credit = CreditFor(*file);
  constexpr uint64_t kLeastPieceBytes = 64 << 10;
  const bool in_pieces = append ? data.size() > kWholeAppendBytes : *offset % kLeastPieceBytes + data.size() > kLeastPieceBytes;
  const uint64_t errors = in_pieces ? file->data->LastWriteError().number : 0;
  for (Attempts attempts; lowering_->Again(file, &attempts, *offset, data.size());) {
    if (credit.is_short()) {
      const Acquiring waiting(*file, write.offset, data.size());
      CAIRN_RETURN_IF_ERROR(credit.Ask(piece.HoldsLease()));
    }
    // Where an append will end up is a guess: others may have gone on to the next chunk.
    const uint64_t around = append ? std::max(*offset, file->data->Size()) : *offset;
    CAIRN_ASSIGN_OR_RETURN(const FileUse use,
                           gate_->Enter(file, {.kind = LeaseKind::kWrite, .offset = around, .length = data.size()}, handle.caller));
    CAIRN_RETURN_IF_ERROR(CheckLockKept(handle));
    // Others may have read and replaced its first pieces, so they are not repeated, even if they were lost.
    if (in_pieces && status.code() == StatusCode::kLeaseLost) {
      CAIRN_RETURN_IF_ERROR(OutcomeOfWrite(handle, Status::Ok(), errors));
    }
    if (unchecked && NeedsPlacement(handle, write, Attached(*file))) return false;
    status = origin == nullptr ? Status::Ok() : CheckHiddenAppend(handle, write, *origin);
    if (status.code() == StatusCode::kLeaseLost) continue;
    CAIRN_RETURN_IF_ERROR(status);
    // Appends of one mount follow one another; those of several mounts do because only one holds the lease.
    std::unique_lock order(file->order_mu, std::defer_lock);
    if (append) {
      CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
      if (*done == 0) *offset = file->data->Size();
      if (*done != 0 && file->data->Size() != *offset + *done) {
        return AppendWasCutShort();
      }
      CAIRN_RETURN_IF_ERROR(piece.CheckContinues(*offset));
    }
    std::shared_lock shared(file->write_mu, std::defer_lock);
    CAIRN_RETURN_IF_ERROR(LockInterruptibly(shared));
    if (!credit.Spend(*offset + *done, data.size() - *done)) {
      attempts = {};
      if (*done == 0) *offset = write.offset;
      continue;
    }
    const TimeSpec now = WallTime(*clock_);
    status = data.empty() ? Status::Ok() : CheckWriteEnd(*offset, data.size());
    while (status.ok() && *done < data.size()) {
      const uint64_t at = *offset + *done;
      auto next = data.subspan(*done);
      if (!append || in_pieces) next = next.first(FirstPieceBytes(at, next.size(), append ? kSlotBytes : file->chunk_bytes.load()));
      status = append ? file->data->WriteWhole(at, next, now, piece.call()) : file->data->Write(at, next, now);
      if (status.ok()) *done += next.size();
    }
    shared.unlock();
    if (status.code() == StatusCode::kLeaseLost) continue;
    gate_->NoteWrite(*file, *offset, status.ok() ? data.size() : 0);
    if (status.ok() && origin != nullptr) {
      NotePlaced(handle, write, *offset);
      if (append) piece.NoteWritten(*offset + data.size());
    }
    written_->Mark(file);
    break;
  }
  CAIRN_RETURN_IF_ERROR(status);
  return true;
}

Status WriteOps::AfterWrite(OpenHandle& handle, Status status, const StatusFlags& flags, uint64_t errors,
                            uint64_t offset, uint64_t length) {
  if (!rules_.Hold(ClientRule::kSyncWriteWaits)) return status;
  if (status.ok() && flags.direct && !flags.sync) status = FlushFile(handle.file, offset, length);
  if (status.ok() && flags.sync) status = SyncOps::CheckedSync(handle, [&] { return syncs_->SyncFile(handle.file, handle.caller, false); });
  if (status.ok() && !flags.direct && !flags.sync) return status;
  return OutcomeOfWrite(handle, std::move(status), errors);
}

Status WriteOps::OutcomeOfWrite(OpenHandle& handle, Status status, uint64_t errors) {
  CAIRN_RETURN_IF_ERROR(handles_->TakeError(handle));  // reported now, not once more at close
  if (!status.ok() || !rules_.Hold(ClientRule::kLossIsTold)) return status;
  // The handle is told once, and that may have been to another write, which was lost together with this one.
  const WriteError last = handle.file->data->LastWriteError();
  return last.number > errors ? last.status : status;
}

void WriteOps::WriteThen(Handle number, uint64_t offset, std::span<const std::byte> data, Confirmed done) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.write) return done(RemainderOf(BadHandle()));
  const uint64_t errors = handle->file->data->LastWriteError().number;
  if (const Status earlier = handles_->TakeError(*handle); !earlier.ok()) return done(RemainderOf(earlier));
  const uint64_t asked = offset;
  if (const Status written = WriteFile(*handle, &offset, data, /*append=*/false); !written.ok())
    return done(RemainderOf(OutcomeOfWrite(*handle, written, errors)));
  if (offset != asked) kernel_->InvalidateLater(handle->file->inode);
  // The handle is not kept: whoever lets go of a file last may wait, which the data plane's thread must not.
  const uint64_t length = data.size();
  auto flushed = [this, open = handle.get(), errors, offset, length, done = std::move(done)](bool confirmed) {
    if (confirmed) return done(RemainderOf(OutcomeOfWrite(*open, Status::Ok(), errors)));
    done([=, this] { return AfterWrite(*open, Status::Ok(), {.direct = true}, errors, offset, length); });
  };
  handle->file->data->FlushRangeThen(offset, length, std::move(flushed));
}

Status WriteOps::Zero(Handle number, uint64_t offset, uint64_t length, bool keep_size) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.write) return BadHandle();
  if (length == 0 || offset + length < offset)
    return Status(StatusCode::kInvalidArgument, "empty or endless range");
  CAIRN_RETURN_IF_ERROR(handles_->TakeError(*handle));
  const FilePtr& file = handle->file;
  Status status;
  for (Attempts attempts; lowering_->Again(file, &attempts);) {
    LeaseNeed need{.kind = LeaseKind::kWrite};
    if (offset < file->data->Size()) need.offset = offset;
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, gate_->Enter(file, need, handle->caller));
    CAIRN_RETURN_IF_ERROR(CheckLockKept(*handle));
    std::unique_lock order(file->order_mu, std::defer_lock);
    CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
    std::unique_lock exclusive(file->write_mu, std::defer_lock);
    CAIRN_RETURN_IF_ERROR(LockInterruptibly(exclusive));
    const uint64_t size = file->data->Size();
    status = Status::Ok();
    CreditFor(*file).Release(offset, offset + length);
    // What grows is a hole. The zeros come last: repeated after a lost lease, they could undo another's write.
    if (!keep_size && offset + length > size) status = file->data->Truncate(offset + length, WallTime(*clock_));
    if (status.ok()) NoteResized(*file, size, file->data->Size());
    if (status.ok() && offset < size)
      status = file->data->Zero(offset, std::min(length, size - offset), WallTime(*clock_));
    if (status.code() == StatusCode::kLeaseLost) continue;
    written_->Mark(file);
    break;
  }
  return status;
}

Status WriteOps::CheckQuota(Handle number, uint64_t offset, uint64_t length) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.write) return BadHandle();
  for (WriteCredit credit = CreditFor(*handle->file);;) {
    CAIRN_ASSIGN_OR_RETURN(FileUse use, gate_->Enter(handle->file, {.kind = LeaseKind::kWrite}, handle->caller));
    if (credit.Covers(offset, length)) return Status::Ok();
    use.Leave();
    CAIRN_RETURN_IF_ERROR(credit.Ask());
  }
}

Status WriteOps::TruncateFile(const Caller& caller, const FilePtr& file, uint64_t size, bool open_for_write,
                              bool only_grow) {
  if (size == 0 && !only_grow) {
    const auto view = cache_->Peek(file->inode);
    if (!view || view->attr.size != 0 || file->data->Size() != 0) file->emptied = true;
  }
  Status status;
  for (Attempts attempts; lowering_->Again(file, &attempts);) {
    bool truncate_with_lease = false;
    if (size == 0 && !only_grow) {
 // Without the write lease, truncation comes with the request for it: one round trip.
      truncate_with_lease = cache_->Lease(file->inode).kind != LeaseKind::kWrite;
    }
    LeaseNeed need{.kind = LeaseKind::kWrite, .truncate_to_zero = truncate_with_lease, .open_for_write = open_for_write};
    if (const auto view = cache_->Peek(file->inode); view && size < view->attr.size && !only_grow) {
      need.shrink_to = size;
      if (file->chunk_bytes != 0 && size % file->chunk_bytes != 0) need.offset = size;  // the chunk that is cut off
    }
    Truncated truncated = Truncated::kNotYet;
    need.truncated = &truncated;
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, gate_->Enter(file, need, caller));
    if (truncated == Truncated::kEarlier) {
      return Status::Ok();
    }
    std::unique_lock order(file->order_mu, std::defer_lock);
    CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
    if (only_grow && size <= file->data->Size()) return Status::Ok();
    const TimeSpec now = WallTime(*clock_);
    std::unique_lock exclusive(file->write_mu, std::defer_lock);
    CAIRN_RETURN_IF_ERROR(LockInterruptibly(exclusive));
    if (size < file->data->Size()) CreditFor(*file).Release(size, UINT64_MAX);
    // Also where the truncation came with the lease: another thread may have had the lease first, and told the master its size since.
    if (size < file->data->Size() && rules_.Hold(ClientRule::kShrinkIsLoggedFirst)) {
      // Logged at the master first: a writer that vanishes must not leave a size beyond bytes that are gone.
      // The order lock keeps commits with the old size from overtaking this. Inside the gate: the master
      // answers a lease holder at once.
      proto::Request request;
      proto::SetAttrOp* op = request.mutable_set_attr();
      op->set_inode(file->inode.value());
      op->set_size(size);
      op->set_open_for_write(open_for_write);
      auto seq = file->data->TruncationSeq(size);
      if (seq.code() == StatusCode::kLeaseLost) {
        if (truncated != Truncated::kNotYet) return Status::Ok();
        status = seq.status();
        continue;
      }
      if (!seq.ok()) return seq.status();
      op->set_shrink_seq(*seq);
      proto::Request again = request;
      if (const Status logged = master_->CallAs(caller, std::move(request)).status(); !logged.ok()) {
        if (!MayBeCarriedOut(logged.code())) {
          file->data->CancelTruncation();
          return logged;
        }
        // Nobody waits for it any more, and the master may still do it: then both sides do, lest what is written here now lies beyond an
        // end that only the master knows. Told once more, ahead of whatever follows, in case it was never sent.
        again.mutable_credentials()->set_groups_known(true);
        again.mutable_credentials()->set_uid(caller.uid);
        again.mutable_credentials()->set_gid(caller.gid);
        again.mutable_set_attr()->set_open_for_write(true);  // whether the caller may was asked when the lease was
        session_->Post(std::move(again), true);  // locks are held here
        if (file->data->Truncate(size, now).ok()) {
          PendingCommit cut;
          cut.size = size;
          file->data->RestoreCommit(std::move(cut));  // told again behind it, and waited for by whoever syncs
          written_->Mark(file);
        }
        return logged;
      }
      truncated = Truncated::kUnderThisLease;
    }
    const uint64_t size_before = file->data->Size();
    status = file->data->Truncate(size, now);
    if (status.ok()) NoteResized(*file, size_before, size);
    // What the master has logged holds without this writer.
    if (status.code() == StatusCode::kLeaseLost && truncated != Truncated::kNotYet) return Status::Ok();
    if (status.code() == StatusCode::kLeaseLost) continue;
    written_->Mark(file);
    break;
  }
  return status;
}

Status WriteOps::FlushFile(const FilePtr& file, uint64_t offset, uint64_t length) {
  const Deadline deadline = DeadlineAfter(request_timeout_ms_);
  Status status;
  for (Attempts attempts; lowering_->Again(file, &attempts);) {
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, EnterIfWriting(file, deadline));
    if (!use) return Status::Ok();  // the lease was given back, which flushed everything, or what was lost is in LastWriteError
    status = file->data->FlushRange(offset, length);
    if (status.code() != StatusCode::kLeaseLost) return status;
    // What was not flushed is counted as lost when the data is taken from the lease, which waits for this operation to leave.
    if (file->data->Clean()) return Status::Ok();
  }
  return status;
}

Status WriteOps::Flush(Handle number) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle) return BadHandle();
  if (!handle->flags.write) return Status::Ok();
  Status status = rules_.Hold(ClientRule::kCloseWaitsForQuorum) ? FlushFile(handle->file) : Status::Ok();
  if (status.ok()) status = gate_->AwaitVerdict(*handle->file);
  const Status pending = handles_->TakeError(*handle);
  return pending.ok() ? status : pending;
}

// Outside of the gate: whatever ends the lease meanwhile flushes first, or leaves this flush unconfirmed.
void WriteOps::FlushThen(Handle number, Confirmed done) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle) return done(RemainderOf(BadHandle()));
  if (!handle->flags.write) return done(nullptr);
  if (gate_->NeedsVerdict(*handle->file)) return done([this, number] { return Flush(number); });
  if (handle->file->data->Clean()) return done(RemainderOf(handles_->TakeError(*handle)));
  handle->file->data->FlushThen([this, number, open = handle.get(), done = std::move(done)](bool confirmed) {
    done(confirmed ? RemainderOf(handles_->TakeError(*open)) : [this, number] { return Flush(number); });
  });
}

void WriteOps::SendHeld(Sender sender) {
  if (send_held_) send_held_(sender);
}

}  // namespace cairn::client
