#include "client/ops/open_ops.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>
#include <utility>

#include "client/permission.h"
#include "client/session/convert.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

}  // namespace

OpenOps::OpenOps(Session* session, LeaseCache* cache, MasterCalls* master, WrittenFileSet* written,
                 OpenFileTable* files, HandleTable* handles, OpenHolds* holds,
                 AccessTimeTracker* access_times, LeaseLowering* lowering, LeasePurger* purger,
                 KernelInvalidator* kernel, AttributeReader* attributes, LookupOps* lookups, WriteOps* writes,
                 int64_t request_timeout_ms)
    : session_(session),
      cache_(cache),
      master_(master),
      written_(written),
      files_(files),
      handles_(handles),
      holds_(holds),
      access_times_(access_times),
      lowering_(lowering),
      purger_(purger),
      kernel_(kernel),
      attributes_(attributes),
      lookups_(lookups),
      writes_(writes),
      request_timeout_ms_(request_timeout_ms) {}

Result<Created> OpenOps::Create(const Caller& caller, InodeId parent, const std::string& name,
                                CreateMode mode, OpenFlags flags) {
  CAIRN_RETURN_IF_ERROR(CheckName(name));
  for (int attempt = 0;; ++attempt) {
    proto::CreateOp op;
    op.set_parent(parent.value());
    op.set_name(name);
    op.set_mode(mode.mode);
    // Always exclusive on the wire: only so is it certain that permissions of an existing file are not
    // bypassed. A name that exists is opened like any other file then.
    op.set_exclusive(true);
    op.set_want_write(flags.write);
    Result<Created> reply = SendCreate(caller, op, flags);
    if (reply.ok()) return reply;
    if (reply.code() != StatusCode::kAlreadyExists || mode.exclusive || attempt >= 8) return reply.status();
    auto found = lookups_->Lookup(caller, parent, name);
    if (found.code() == StatusCode::kNotFound) continue;  // removed in between
    if (!found.ok()) return found.status();
    if (found->attr.type == FileType::kSymlink) return reply.status();
    auto handle = Open(caller, found->attr.inode, flags);
    if (handle.code() == StatusCode::kStaleHandle) continue;
    if (!handle.ok()) return handle.status();
    // Another writer may have recalled the lease already.
    auto entry = attributes_->CachedOrFetched(caller, found->attr.inode);
    if (!entry.ok()) {
      (void)Close(*handle);  // nothing was written
      return entry.status();
    }
    entry->entry_valid_ns = cache_->ExposeName(parent, name, found->attr.inode);
    return Created{.entry = *std::move(entry), .handle = *handle};
  }
}

Result<Created> OpenOps::SendCreate(const Caller& caller, const proto::CreateOp& op, OpenFlags flags) {
  proto::Request request;
  *request.mutable_create() = op;
  auto opened = std::make_shared<OpenHandle>();
  // The open file is there before a recall of the lease that the reply grants, which would report the file
  // as not open.
  const auto on_reply = [this, opened](const proto::Reply& reply) {
    opened->file = files_->Open(InodeId(reply.entry().attr().inode()), reply.entry().attr().chunk_bytes());
  };
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request), on_reply));
  opened->caller = caller;
  opened->flags = flags;
  const Handle handle = AddCreated(std::move(opened));
  const proto::Attr& attr = reply.entry().attr();
  Created created;
  created.entry =
      op.staged() ? Entry{.attr = FromProto(attr)}
                  : attributes_->NamedEntry(InodeId(op.parent()), op.name(), InodeId(attr.inode()), &attr);
  created.handle = handle;
  return created;
}

Handle OpenOps::AddCreated(HandlePtr opened, Handle reserved) {
  opened->appends.created_file = true;
  opened->opened_tenure = cache_->Lease(opened->file->inode).tenure;
  if (opened->flags.write) written_->Mark(opened->file);
  return handles_->Add(std::move(opened), reserved);
}

void OpenOps::Abandon(Handle handle) {
  if (const HandlePtr open = handles_->Remove(handle)) (void)holds_->ReleaseFile(open->file);  // as in Close
}

Result<Created> OpenOps::CreateStaged(const Caller& caller, InodeId directory, Staging staging) {
  proto::CreateOp op;
  op.set_max_chunk_bytes(staging.max_chunk_bytes);
  op.set_uncharged(staging.uncharged);
  op.set_want_write(staging.want_write);
  op.set_parent(directory.value());
  op.set_staged(true);
  Result<Created> created = SendCreate(caller, op, {.write = true});
  if (created.ok()) files_->HoldIfOpen(created->entry.attr.inode);
  return created;
}

void OpenOps::DropAtClose(Handle staged) {
  if (const HandlePtr open = handles_->Find(staged))
    (void)files_->MarkOrphan(open->file->inode, open->file.get());
}

Result<Handle> OpenOps::Open(const Caller& caller, InodeId inode, OpenFlags flags) {
  if (!flags.truncate) lowering_->GiveUpRefusedWrites(inode);
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, attributes_->CachedOrFetched(caller, inode));
  if (entry.attr.type == FileType::kDirectory) {
    return Status(StatusCode::kIsDirectory, "inode " + ToString(inode) + " is a directory");
  }
  if (entry.attr.type != FileType::kRegular) {
    return Status(StatusCode::kInvalidArgument, "inode " + ToString(inode) + " is not a regular file");
  }
  auto handle = std::make_shared<OpenHandle>();
  handle->file = files_->Open(inode, entry.attr.chunk_bytes);
  handle->caller = caller;
  handle->flags = flags;
  const auto open = [&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(const Attributes attr, LeasedAttributes(caller, handle->file));
    {
      MutexLock lock(handle->file->mu);
      handle->file->read_granted_ns = OpenFile::kNever;  // opening is no reading
      // The kernel opens a file handle without a lookup while it caches the inode. A file that only the trash
      // or another client keeps must be as stale as any other deleted one.
      if (caller.from_kernel && entry.attr.nlink == 0 && handle->file->handles == 1)
        return Status(StatusCode::kStaleHandle, "inode " + ToString(inode) + " was deleted");
    }
    const uint32_t mask = (flags.read ? kMayRead : 0) | (flags.write || flags.truncate ? kMayWrite : 0);
    const auto check = [&](uint32_t wanted) -> Status {
      const Verdict verdict = session_->rights().Check(attr, caller, wanted);
      if (verdict == Verdict::kAllowed) return Status::Ok();
      if (verdict == Verdict::kAskMaster) return attributes_->Access(caller, inode, wanted);
      return Status(StatusCode::kAccessDenied, "permission denied");
    };
    Status permitted = check(mask);
    if (permitted.code() == StatusCode::kAccessDenied && flags.execute && mask == kMayRead)
      permitted = check(kMayExecute);
    CAIRN_RETURN_IF_ERROR(permitted);
    if (flags.truncate) CAIRN_RETURN_IF_ERROR(writes_->TruncateFile(caller, handle->file, 0, true));
    return Status::Ok();
  };
  const Status status = open();
  if (!status.ok()) {
    (void)holds_->ReleaseFile(handle->file);  // the reason above is the one to report
    return status;
  }
  // Pages from an earlier open are as good as the lease: when one ends, they are invalidated or left for this
  // check.
  const bool unchanged = kernel_->CheckKeptPages(handle->file);
  const auto view = cache_->Find(inode);
  handle->may_keep_cache = unchanged && view && view->valid_ns > 0 && !flags.truncate && !purger_->purging();
  handle->opened_tenure = cache_->Lease(inode).tenure;
  handle->opened_size = view ? view->attr.size : 0;
  handle->opened_shared = cache_->Contended(inode);
  access_times_->NoteOpened(*handle);
  return handles_->Add(std::move(handle));
}

Status OpenOps::Close(Handle handle) {
  const HandlePtr open = handles_->Remove(handle);
  if (!open) return Status(StatusCode::kBadHandle, "the handle is not open");
  // Also when the last name is gone: another mount may have the file open.
  Status status = writes_->Acknowledge(*open);
  // The old content is gone already, so the new one should not wait for the periodic sync.
  if (open->flags.write && status.ok() && open->file->data->Size() != 0 &&
      open->file->emptied.exchange(false))
    open->file->data->StartSync();
  const Status released = holds_->ReleaseFile(open->file);
  // The file is closed and gone; that the master could not be told about an orphan is no failure of the
  // file's data.
  (void)released;
  return status;
}

Result<Attributes> OpenOps::LeasedAttributes(const Caller& caller, const FilePtr& file) {
  Deadline deadline = DeadlineAfter(request_timeout_ms_);
  CAIRN_RETURN_IF_ERROR(files_->AwaitNotLeaving(file->inode, deadline));
  for (bool first = true;; first = false) {
    if (!first && !session_->LeasesValid()) {
      const auto left = std::chrono::duration_cast<milliseconds>(deadline - steady_clock::now()).count();
      CAIRN_RETURN_IF_ERROR(session_->WaitLeasesValid(left));
    }
    // With a valid lease, any future recall will see this handle. A recall that has begun may have missed it.
    const Entry cached = attributes_->EntryOf(file->inode, nullptr);
    if (cached.attr.inode == file->inode && cached.valid_ns > 0) return cached.attr;
    if (!first) std::this_thread::sleep_for(milliseconds(1));
    proto::Request request;
    if (first) {
      request.mutable_get_attr()->set_inode(file->inode.value());
      request.mutable_get_attr()->set_want_lease(true);
      request.mutable_get_attr()->set_want_layout(true);
    } else {
      request.mutable_lease()->set_inode(file->inode.value());
      request.mutable_lease()->set_mode(proto::LEASE_READ);
    }
    const Result<proto::Reply> asked =
        first ? master_->CallAs(caller, std::move(request)) : master_->CallSystem(std::move(request));
    // The session was lost meanwhile: the next one is asked.
    if (asked.code() == StatusCode::kLeaseLost && steady_clock::now() < deadline) continue;
    CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, asked);
    const Entry granted = attributes_->EntryOf(file->inode, nullptr);
    if (granted.attr.inode == file->inode && granted.valid_ns > 0) return granted.attr;
    // Without a grant, the hold may be that of an earlier handle, and have ended while the file is being
    // deleted.
    if (!first || std::any_of(reply.leases().begin(), reply.leases().end(), [&](const proto::Lease& lease) {
          return lease.inode() == file->inode.value();
        })) {
      MutexLock lock(file->mu);
      // Recalled already, and the master was told that it is open.
      if (file->held_at_master)
        return FromProto(reply.has_entry() ? reply.entry().attr() : reply.layout().attr());
    }
    // The first answer may have waited out a pause of the master, and so be older than a brief term.
    if (first) deadline = DeadlineAfter(request_timeout_ms_);
    if (steady_clock::now() >= deadline)
      return Status(StatusCode::kTimeout,
                    "inode " + ToString(file->inode) + ": no lease to open it; others keep using it");
  }
}

}  // namespace cairn::client
