#include "client/ops/write_ops.h"

#include <algorithm>
#include <utility>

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

// The leases have lapsed while the file has uncommitted attributes. Only the master can say whether they are lost.
bool NeedsVerdict(const Session& session, OpenFile& file) {
  if (session.LeasesValid()) return false;
  MutexLock lock(file.mu);
  return file.uncommitted.AtRisk(session.answered_renewal());
}

Remainder RemainderOf(Status status) {
  if (status.ok()) return nullptr;
  return [status = std::move(status)] { return status; };
}

}  // namespace

WriteOps::WriteOps(Session* session, LeaseCache* cache, MasterCalls* master, HandleTable* handles, LeaseGate* gate, KernelInvalidator* kernel, CommitSender* commits, LeaseRunner* runner,
                   SyncOps* syncs, const Clock* clock, ClientRules rules, int64_t request_timeout_ms,
                   std::function<void(Sender)> send_held)
    : session_(session),
      cache_(cache),
      master_(master),
      handles_(handles),
      gate_(gate),
      kernel_(kernel),
      commits_(commits),
      runner_(runner),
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
  const Status written = WriteFile(*handle, &offset, data, flags.append, flags.mapped);
  // A kernel that believed the end to be elsewhere has put the bytes into its pages there.
  if (offset != asked) kernel_->InvalidateLater(handle->file->inode);
  CAIRN_RETURN_IF_ERROR(AfterWrite(*handle, written, flags, errors, offset, data.size()));
  return offset;
}

Status WriteOps::WriteFile(OpenHandle& handle, uint64_t* offset, std::span<const std::byte> data, bool append, bool mapped) {
  WriteOrigin* const origin = WriteOriginScope::Current();
  OpenFile& file = *handle.file;
  {
    const MutexLock lock(file.mu);
    if (append) file.turn.OnAppendOrLock();
    file.turn.OnWrite(std::chrono::steady_clock::now() - file.left);
  }
  RequestedWrite write{.offset = *offset, .length = data.size(), .append = append};
  WriteCredit credit = CreditFor(file);
  Operation op{handle.file, handle.caller, {.kind = LeaseKind::kWrite, .locked = {*offset, *offset + data.size()}},
               Turn::kWrite, &handle, &credit};
  // The call's flags are costly to look up, and whether they matter can change with the lease.
  bool look_up = origin != nullptr && NeedsPlacement(handle, write, cache_->Lease(file.inode));
  const auto run = [&](bool unchecked) {
    AppendPiece piece(file, write.append ? origin : nullptr);
    CAIRN_RETURN_IF_ERROR(piece.AwaitRecalls());
    // Appends of one mount follow one another; those of several mounts do because only one holds the lease.
    op.turn = write.append ? Turn::kAppend : Turn::kWrite;
    // Where an append will end up is a guess: others may have gone on to the next chunk.
    op.need.offset = write.append ? std::max(*offset, file.data->Size()) : *offset;
    return runner_->Run(op, [&] {
      if (mapped) CAIRN_RETURN_IF_ERROR(CheckMappedPages(file));
      look_up = unchecked && NeedsPlacement(handle, write, op.lease);
      return look_up ? Status::Ok() : WriteStep(op, handle, offset, data, write, piece);
    });
  };
  if (!look_up) CAIRN_RETURN_IF_ERROR(run(/*unchecked=*/origin != nullptr && !append));
  if (!look_up) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(write.append, AskWhetherAppends(handle, write, *origin));
  return run(/*unchecked=*/false);
}

Status WriteOps::CheckMappedPages(OpenFile& file) {
  const MutexLock lock(file.mu);
  if (!file.mapped.pending()) return Status::Ok();
  const std::optional<NodeView> view = cache_->Peek(file.inode);
  if (!view) return {StatusCode::kLeaseLost, "the write lease was lost meanwhile"};
  if (file.mapped.AdmitWriteBack(*view)) return Status::Ok();
  return {StatusCode::kIoError, "inode " + ToString(file.inode) +
                                    ": its write lease was lost while mapped pages were unwritten, and another client has changed it since"};
}

Status WriteOps::WriteStep(Operation& op, OpenHandle& handle, uint64_t* offset, std::span<const std::byte> data,
                           const RequestedWrite& write, AppendPiece& piece) {
  OpenFile& file = *handle.file;
  WriteOrigin* const origin = WriteOriginScope::Current();
  if (handle.queued_tenure && *handle.queued_tenure != op.lease.tenure && file.data->Size() != op.applied)
    return {StatusCode::kIoError, "another client wrote inode " + ToString(file.inode) + " before its first bytes were sent"};
  if (origin != nullptr) CAIRN_RETURN_IF_ERROR(CheckHiddenAppend(handle, write, *origin));
  if (write.append) {
    if (op.applied == 0) *offset = file.data->Size();
    if (op.applied != 0 && file.data->Size() != *offset + op.applied) return AppendWasCutShort();
    CAIRN_RETURN_IF_ERROR(piece.CheckContinues(*offset));
  }
  if (!op.credit->Spend(*offset + op.applied, data.size() - op.applied)) {
    op.mid_append = piece.HoldsLease();
    return ShortOfCredit();
  }
  if (!data.empty()) CAIRN_RETURN_IF_ERROR(CheckWriteEnd(*offset, data.size()));
  const TimeSpec now = WallTime(*clock_);
  while (op.applied < data.size()) {
    const uint64_t at = *offset + op.applied;
    auto next = data.subspan(op.applied);
    if (!write.append || data.size() > kWholeAppendBytes)
      next = next.first(FirstPieceBytes(at, next.size(), write.append ? kSlotBytes : file.chunk_bytes.load()));
    CAIRN_RETURN_IF_ERROR(write.append ? file.data->WriteWhole(at, next, now, piece.call()) : file.data->Write(at, next, now));
    op.applied += next.size();
  }
  gate_->NoteWrite(file, *offset, data.size());
  if (origin == nullptr) return Status::Ok();
  NotePlaced(handle, write, *offset);
  if (write.append) piece.NoteWritten(*offset + data.size());
  return Status::Ok();
}

Status WriteOps::AfterWrite(OpenHandle& handle, Status status, const StatusFlags& flags, uint64_t errors,
                            uint64_t offset, uint64_t length) {
  if (!rules_.Hold(ClientRule::kSyncWriteWaits)) return status;
  if (status.ok() && flags.direct && !flags.sync) status = FlushFile(handle, offset, length);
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
  OpenFile& file = *handle->file;
  Operation op{handle->file, handle->caller, {.kind = LeaseKind::kWrite}, Turn::kAlone, handle.get()};
  if (offset < file.data->Size()) op.need.offset = offset;
  return runner_->Run(op, [&] {
    const uint64_t size = file.data->Size();
    CreditFor(file).Release(offset, offset + length);
    // What grows is a hole. The zeros come last: repeated after a lost lease, they could undo another's write.
    if (!keep_size && offset + length > size) CAIRN_RETURN_IF_ERROR(file.data->Truncate(offset + length, WallTime(*clock_)));
    NoteResized(file, size, file.data->Size());
    return offset < size ? file.data->Zero(offset, std::min(length, size - offset), WallTime(*clock_)) : Status::Ok();
  });
}

Status WriteOps::CheckQuota(Handle number, uint64_t offset, uint64_t length) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle || !handle->flags.write) return BadHandle();
  WriteCredit credit = CreditFor(*handle->file);
  Operation op{.file = handle->file, .caller = handle->caller, .need = {.kind = LeaseKind::kWrite}, .credit = &credit};
  return runner_->Run(op, [&] { return credit.Covers(offset, length) ? Status::Ok() : ShortOfCredit(); });
}

Status WriteOps::TruncateFile(const Caller& caller, const FilePtr& file, uint64_t size, bool open_for_write,
                              bool only_grow) {
  const auto view = cache_->Peek(file->inode);
  const bool empties = size == 0 && !only_grow;
  if (empties && (!view || view->attr.size != 0 || file->data->Size() != 0)) file->emptied = true;
  Truncated truncated = Truncated::kNotYet;
  // Without the write lease, truncation comes with the request for it: one round trip.
  const LeaseNeed need{.kind = LeaseKind::kWrite,
                       .truncate_to_zero = empties && cache_->Lease(file->inode).kind != LeaseKind::kWrite,
                       .open_for_write = open_for_write,
                       .truncated = &truncated};
  Operation op{file, caller, need, Turn::kAlone};
  if (view && size < view->attr.size && !only_grow) {
    op.need.shrink_to = size;
    if (file->chunk_bytes != 0 && size % file->chunk_bytes != 0) op.need.offset = size;  // the chunk that is cut off
  }
  CAIRN_RETURN_IF_ERROR(runner_->Run(op, [&] {
    op.complete = truncated != Truncated::kNotYet;  // what the master has logged holds without this writer
    const bool nothing_left = truncated == Truncated::kEarlier || (only_grow && size <= file->data->Size());
    return nothing_left ? Status::Ok() : TruncateStep(op, size);
  }));
  if (empties) file->shared.untold.OnEmptied(file->inode);
  return Status::Ok();
}

Status WriteOps::TruncateStep(Operation& op, uint64_t size) {
  OpenFile& file = *op.file;
  const TimeSpec now = WallTime(*clock_);
  if (size < file.data->Size()) CreditFor(file).Release(size, UINT64_MAX);
  // Also where the truncation came with the lease: another thread may have had the lease first, and told the master its size since.
  if (size < file.data->Size() && rules_.Hold(ClientRule::kShrinkIsLoggedFirst)) {
    // Logged at the master first: a writer that vanishes must not leave a size beyond bytes that are gone.
    // The order lock keeps commits with the old size from overtaking this. Inside the gate: the master
    // answers a lease holder at once.
    proto::Request request;
    proto::SetAttrOp* set = request.mutable_set_attr();
    set->set_inode(file.inode.value());
    set->set_size(size);
    set->set_open_for_write(op.need.open_for_write);
    CAIRN_ASSIGN_OR_RETURN(const uint64_t seq, file.data->TruncationSeq(size));
    set->set_shrink_seq(seq);
    proto::Request again = request;
    if (const Status logged = master_->CallAs(op.caller, std::move(request)).status(); !logged.ok()) {
      if (!MayBeCarriedOut(logged.code())) {
        file.data->CancelTruncation();
        return logged;
      }
      // Nobody waits for it any more, and the master may still do it: then both sides do, lest what is written here now lies beyond an
      // end that only the master knows. Told once more, ahead of whatever follows, in case it was never sent.
      again.mutable_credentials()->set_groups_known(true);
      again.mutable_credentials()->set_uid(op.caller.uid);
      again.mutable_credentials()->set_gid(op.caller.gid);
      again.mutable_set_attr()->set_open_for_write(true);  // whether the caller may was asked when the lease was
      session_->Post(std::move(again), true);  // locks are held here
      // Told again behind it, and waited for by whoever syncs.
      if (file.data->Truncate(size, now).ok()) file.data->RestoreCommit({.size = size});
      return logged;
    }
    op.complete = true;
  }
  const uint64_t size_before = file.data->Size();
  CAIRN_RETURN_IF_ERROR(file.data->Truncate(size, now));
  NoteResized(file, size_before, size);
  return Status::Ok();
}

// Without a write lease there is nothing to flush: its end did that, or counted a loss.
Status WriteOps::FlushFile(const OpenHandle& handle, uint64_t offset, uint64_t length) {
  Operation op{handle.file, handle.caller};
  return runner_->Run(op, [&] {
    Status status = op.file->data->FlushRange(offset, length);
    op.complete = !status.ok() && op.file->data->Clean();
    return status;
  });
}

Status WriteOps::Flush(Handle number) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle) return BadHandle();
  return Acknowledge(*handle);
}

Status WriteOps::Acknowledge(OpenHandle& handle) {
  if (!handle.flags.write) return Status::Ok();
  Status status = rules_.Hold(ClientRule::kCloseWaitsForQuorum) ? FlushFile(handle) : Status::Ok();
  if (status.ok()) commits_->TellHole(handle.file);
  if (status.ok() && NeedsVerdict(*session_, *handle.file)) status = session_->WaitLeasesValid(TimeLeftMs(request_timeout_ms_));
  const Status pending = handles_->TakeError(handle);
  return pending.ok() ? status : pending;
}

// Outside of the gate: whatever ends the lease meanwhile flushes first, or leaves this flush unconfirmed.
void WriteOps::FlushThen(Handle number, Confirmed done) {
  const HandlePtr handle = handles_->Find(number);
  if (!handle) return done(RemainderOf(BadHandle()));
  if (!handle->flags.write) return done(nullptr);
  if (NeedsVerdict(*session_, *handle->file) || EndsInHole(*handle->file)) return done([this, number] { return Flush(number); });
  if (handle->file->data->Clean()) return done(RemainderOf(handles_->TakeError(*handle)));
  handle->file->data->FlushThen([this, number, open = handle.get(), done = std::move(done)](bool confirmed) {
    done(confirmed ? RemainderOf(handles_->TakeError(*open)) : [this, number] { return Flush(number); });
  });
}

void WriteOps::SendHeld(Sender sender) {
  if (send_held_) send_held_(sender);
}

}  // namespace cairn::client
