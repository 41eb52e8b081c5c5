// Reading, writing, truncating, flushing.
#include <algorithm>
#include <utility>

#include "client/read/files_ahead.h"
#include "client/write/written_tails.h"
#include "client/impl/client_impl.h"
#include "client/interrupt.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

// An operation that finds its data detached begins again under a new lease.
constexpr int kAttempts = 3;
constexpr int kMostAttempts = 100;

StatusFlags FlagsNow(const OpenHandle& handle, const std::optional<StatusFlags>& now) {
  const OpenFlags& opened = handle.flags;
  return now.value_or(StatusFlags{opened.append, opened.direct, opened.sync, opened.no_atime});
}

// A request that got no answer.
bool MayBeCarriedOut(StatusCode code) {
  return code == StatusCode::kInterrupted || code == StatusCode::kTimeout || code == StatusCode::kMayHaveCommitted ||
         code == StatusCode::kUnavailable;
}

// Of a mutex that others hold while they ask the master.
template <typename Lock>
Lock Acquired(Lock tried) {
  if (tried.owns_lock()) return tried;
  AboutToWait();
  tried.lock();
  return tried;
}

Remainder RemainderOf(Status status) {
  if (status.ok()) return nullptr;
  return [status = std::move(status)] { return status; };
}

}  // namespace

Status ClientImpl::TakeError(OpenHandle& handle) {
  const WriteError error = handle.file->data->LastWriteError();
  std::lock_guard lock(handle.mu);
  if (error.number <= handle.errors_seen || !rules_.Hold(ClientRule::kLossIsTold)) return Status::Ok();
  if (rules_.Hold(ClientRule::kLossIsToldOnce)) handle.errors_seen = error.number;
  return error.status;
}

bool ClientImpl::Again(const FilePtr& file, Attempts* attempts, uint64_t offset, uint64_t length) {
  if (attempts->made++ == 0) return true;
  const HeldLease attached = Attached(*file);
  const bool closed = attempts->made > 2 && attached.kind == LeaseKind::kWrite && attached.number == attempts->lease;
  attempts->lease = attached.number;
  // A transition that came in between, or another thread that was given more: under the next lease it works.
  if (!closed) return attempts->made <= kMostAttempts;
  if (++attempts->in_vain > kAttempts) return false;
  // The chunks of this lease are closed: giving it back was begun and could not be told to the master. Only a new one helps, whoever reads
  // here meanwhile.
  const Acquiring waiting(*file, offset, length);
  LowerIdle({file}, LeaseKind::kNone, /*only_if_idle=*/false);
  return true;
}

Result<size_t> ClientImpl::Read(Handle number, uint64_t offset, std::span<std::byte> buffer,
                                const std::optional<StatusFlags>& now) {
  const HandlePtr handle = FindHandle(number);
  if (!handle || !handle->flags.read) return BadHandle();
  // Of a file that was written here the kernel lacks the pages that were written in parts. If that is the last alone, it is here, too.
  const auto only_tail = [&] { return buffer.size() <= WrittenTails::kPageBytes && cache_->MayHavePages(handle->file->inode); };
  if (files_ahead_ != nullptr && offset < FilesAhead::kMaxFileBytes && !only_tail()) {
    files_ahead_->OnRead(handle->file->inode, [this](InodeId after, InodeId through) { return cache_->UnreadSmallFiles(after, through); });
  }
  return ReadFile(*handle, offset, buffer, FlagsNow(*handle, now).no_atime);
}

Result<size_t> ClientImpl::ReadFile(OpenHandle& handle, uint64_t offset, std::span<std::byte> buffer, bool no_atime) {
  const FilePtr& file = handle.file;
  Result<size_t> result = size_t{0};
  for (Attempts attempts; Again(file, &attempts, offset, buffer.size());) {
    LeaseNeed need{.kind = LeaseKind::kRead, .offset = offset, .length = buffer.size()};
    if (handle.flags.write) {
      std::lock_guard lock(file->mu);
      if (file->reads_before_writes) need.ask = LeaseKind::kWrite;
    }
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, Enter(file, need, handle.caller));
    CAIRN_RETURN_IF_ERROR(CheckLockKept(handle));
    const uint64_t tenure = Attached(*file).tenure;
    result = file->data->Read(offset, buffer);
    // Not everything that is read is looked at by a chunkserver, which would know of a newer stamp: who was stopped since he entered may
    // have read under a lease that was over meanwhile.
    if (result.ok() && (!session_->LeasesValid() || cache_->Lease(file->inode).tenure != tenure))
      result = Status(StatusCode::kLeaseLost, "the lease ended while the file was read");
    if (result.ok()) NoteRead(handle, no_atime);  // under the lease
    if (result.code() != StatusCode::kLeaseLost) return result;
  }
  return result;
}

void ClientImpl::NoteWrite(OpenFile& file, uint64_t offset) {
  std::lock_guard lock(file.mu);
  file.taken_by_read = false;
  file.last_write = offset;
  file.last_write_ns = clock_->NowNanos();
}

void ClientImpl::MarkWritten(const FilePtr& file, bool unsynced) {
  file->access_noted_until_ns.store(0, std::memory_order_relaxed);
  {
    std::lock_guard lock(file->mu);
    if (unsynced) ++file->data_changes;
    if (std::exchange(file->written, true)) return;
  }
  std::lock_guard lock(write_back_mu_);
  written_.emplace(file->inode, file);
}

Result<uint64_t> ClientImpl::Write(Handle number, uint64_t offset, std::span<const std::byte> data,
                                   const std::optional<StatusFlags>& now) {
  const HandlePtr handle = FindHandle(number);
  if (!handle || !handle->flags.write) return BadHandle();
  const StatusFlags flags = FlagsNow(*handle, now);
  const uint64_t errors = flags.direct || flags.sync ? handle->file->data->LastWriteError().number : 0;
  CAIRN_RETURN_IF_ERROR(TakeError(*handle));
  const uint64_t asked = offset;
  const Status written = WriteFile(*handle, &offset, data, flags.append);
  // A kernel that believed the end to be elsewhere has put the bytes into its pages there.
  if (offset != asked && listener_ != nullptr) {
    invalidators_->Run([this, inode = handle->file->inode] { listener_->InvalidateInode(inode, true); });
  }
  CAIRN_RETURN_IF_ERROR(AfterWrite(*handle, written, flags, errors));
  return offset;
}

Status ClientImpl::WriteFile(OpenHandle& handle, uint64_t* offset, std::span<const std::byte> data, bool append) {
  const FilePtr& file = handle.file;
  Status status;
  for (Attempts attempts; Again(file, &attempts, *offset, data.size());) {
    // Where an append will end up is a guess: others may have gone on to the next chunk.
    const uint64_t around = append ? std::max(*offset, file->data->Size()) : *offset;
    CAIRN_ASSIGN_OR_RETURN(const FileUse use,
                           Enter(file, {.kind = LeaseKind::kWrite, .offset = around, .length = data.size()}, handle.caller));
    CAIRN_RETURN_IF_ERROR(CheckLockKept(handle));
    // Appends of one mount follow one another; those of several mounts do because only one holds the lease.
    std::unique_lock<std::mutex> order;
    if (append) {
      order = Acquired(std::unique_lock(file->order_mu, std::try_to_lock));
      *offset = file->data->Size();
    }
    auto shared = Acquired(std::shared_lock(file->write_mu, std::try_to_lock));
    status = file->data->Write(*offset, data, Now());
    shared.unlock();
    if (status.code() == StatusCode::kLeaseLost) continue;
    NoteWrite(*file, *offset);
    MarkWritten(file);
    break;
  }
  return status;
}

Status ClientImpl::AfterWrite(OpenHandle& handle, Status status, const StatusFlags& flags, uint64_t errors) {
  if (!rules_.Hold(ClientRule::kSyncWriteWaits)) return status;
  if (status.ok() && flags.direct && !flags.sync) status = FlushFile(handle.file);
  if (status.ok() && flags.sync) status = SyncFile(handle.file, handle.caller, false);
  if (status.ok() && !flags.direct && !flags.sync) return status;
  return OutcomeOfWrite(handle, std::move(status), errors);
}

Status ClientImpl::OutcomeOfWrite(OpenHandle& handle, Status status, uint64_t errors) {
  CAIRN_RETURN_IF_ERROR(TakeError(handle));  // reported now, not once more at close
  if (!status.ok() || !rules_.Hold(ClientRule::kLossIsTold)) return status;
  // The handle is told once, and that may have been to another write, which was lost together with this one.
  const WriteError last = handle.file->data->LastWriteError();
  return last.number > errors ? last.status : status;
}

void ClientImpl::WriteThen(Handle number, uint64_t offset, std::span<const std::byte> data, Confirmed done) {
  const HandlePtr handle = FindHandle(number);
  if (!handle || !handle->flags.write) return done(RemainderOf(BadHandle()));
  const uint64_t errors = handle->file->data->LastWriteError().number;
  if (const Status earlier = TakeError(*handle); !earlier.ok()) return done(RemainderOf(earlier));
  if (const Status written = WriteFile(*handle, &offset, data, /*append=*/false); !written.ok())
    return done(RemainderOf(OutcomeOfWrite(*handle, written, errors)));
  // The handle is not kept: whoever lets go of a file last may wait, which the data plane's thread must not.
  handle->file->data->FlushThen([this, open = handle.get(), errors, done = std::move(done)](bool confirmed) {
    if (confirmed) return done(RemainderOf(OutcomeOfWrite(*open, Status::Ok(), errors)));
    done([this, open, errors] { return AfterWrite(*open, Status::Ok(), {.direct = true}, errors); });
  });
}

Status ClientImpl::Zero(Handle number, uint64_t offset, uint64_t length, bool keep_size) {
  const HandlePtr handle = FindHandle(number);
  if (!handle || !handle->flags.write) return BadHandle();
  if (length == 0 || offset + length < offset)
    return Status(StatusCode::kInvalidArgument, "empty or endless range");
  CAIRN_RETURN_IF_ERROR(TakeError(*handle));
  const FilePtr& file = handle->file;
  Status status;
  for (Attempts attempts; Again(file, &attempts);) {
    LeaseNeed need{.kind = LeaseKind::kWrite};
    if (offset < file->data->Size()) need.offset = offset;
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, Enter(file, need, handle->caller));
    CAIRN_RETURN_IF_ERROR(CheckLockKept(*handle));
    std::lock_guard order(file->order_mu);
    std::unique_lock exclusive(file->write_mu);
    const uint64_t size = file->data->Size();
    status = Status::Ok();
    if (offset < size) status = file->data->Zero(offset, std::min(length, size - offset), Now());
    // What grows is a hole, which reads as zeros.
    if (status.ok() && !keep_size && offset + length > size)
      status = file->data->Truncate(offset + length, Now());
    if (status.code() == StatusCode::kLeaseLost) continue;
    MarkWritten(file);
    break;
  }
  return status;
}

Result<std::optional<uint64_t>> ClientImpl::Seek(Handle number, uint64_t offset, bool data) {
  const HandlePtr handle = FindHandle(number);
  if (!handle) return BadHandle();
  const FilePtr& file = handle->file;
  Result<std::optional<uint64_t>> result = std::optional<uint64_t>();
  for (Attempts attempts; Again(file, &attempts);) {
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, Enter(file, {.kind = LeaseKind::kRead, .offset = offset}, handle->caller));
    result = file->data->Seek(offset, data);
    if (result.code() != StatusCode::kLeaseLost) return result;
  }
  return result;
}

Status ClientImpl::TruncateFile(const Caller& caller, const FilePtr& file, uint64_t size,
                                bool open_for_write, bool only_grow) {
  Status status;
  for (Attempts attempts; Again(file, &attempts);) {
    bool truncate_with_lease = false;
    if (size == 0) {
      // Without the write lease, truncation comes with the request for it: one round trip.
      truncate_with_lease = cache_->Lease(file->inode).kind != LeaseKind::kWrite;
    }
    LeaseNeed need{.kind = LeaseKind::kWrite, .truncate_to_zero = truncate_with_lease, .open_for_write = open_for_write};
    if (size != 0 && size < file->data->Size()) need.offset = size;  // the chunk that is cut off
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, Enter(file, need, caller));
    std::lock_guard order(file->order_mu);
    if (only_grow && size <= file->data->Size()) return Status::Ok();
    const TimeSpec now = Now();
    std::unique_lock exclusive(file->write_mu);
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
        status = seq.status();
        continue;
      }
      if (!seq.ok()) return seq.status();
      op->set_shrink_seq(*seq);
      proto::Request again = request;
      if (const Status logged = CallAs(caller, std::move(request)).status(); !logged.ok()) {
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
          MarkWritten(file);
        }
        return logged;
      }
    }
    status = file->data->Truncate(size, now);
    if (status.code() == StatusCode::kLeaseLost) continue;
    MarkWritten(file);
    break;
  }
  return status;
}

Status ClientImpl::FlushFile(const FilePtr& file) {
  const Deadline deadline = steady_clock::now() + milliseconds(options_.request_timeout_ms);
  Status status;
  for (Attempts attempts; Again(file, &attempts);) {
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, EnterIfWriting(file, deadline));
    if (!use) return Status::Ok();  // the lease was given back, which flushed everything, or what was lost is in LastWriteError
    status = file->data->Flush();
    if (status.code() != StatusCode::kLeaseLost) return status;
    // What was not flushed is counted as lost when the data is taken from the lease, which waits for this operation to leave.
    if (file->data->Clean()) return Status::Ok();
  }
  return status;
}

Status ClientImpl::Flush(Handle number) {
  const HandlePtr handle = FindHandle(number);
  if (!handle) return BadHandle();
  if (!handle->flags.write) return Status::Ok();
  const Status status = rules_.Hold(ClientRule::kCloseWaitsForQuorum) ? FlushFile(handle->file) : Status::Ok();
  const Status pending = TakeError(*handle);
  return pending.ok() ? status : pending;
}

// Outside of the gate: whatever ends the lease meanwhile flushes first, or leaves this flush unconfirmed.
void ClientImpl::FlushThen(Handle number, Confirmed done) {
  const HandlePtr handle = FindHandle(number);
  if (!handle) return done(RemainderOf(BadHandle()));
  if (!handle->flags.write) return done(nullptr);
  if (handle->file->data->Clean()) return done(RemainderOf(TakeError(*handle)));
  handle->file->data->FlushThen([this, number, open = handle.get(), done = std::move(done)](bool confirmed) {
    done(confirmed ? RemainderOf(TakeError(*open)) : [this, number] { return Flush(number); });
  });
}

void ClientImpl::SendHeld(Sender sender) {
  if (send_held_) send_held_(sender);
}

}  // namespace cairn::client
