// Opening and closing, and the table of files in use.
#include <thread>
#include <utility>

#include "client/impl/client_impl.h"
#include "client/interrupt.h"

namespace cairn::client {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

ClientImpl::FilePtr ClientImpl::FindFile(InodeId inode) const {
  std::lock_guard lock(files_mu_);
  const auto it = files_.find(inode);
  return it == files_.end() ? nullptr : it->second;
}

ClientImpl::FilePtr ClientImpl::OpenFileEntry(InodeId inode, uint64_t chunk_bytes) {
  std::lock_guard lock(files_mu_);
  FilePtr& file = files_[inode];
  if (!file) file = std::make_shared<OpenFile>(inode, chunk_bytes, make_file_data_(inode, chunk_bytes));
  std::lock_guard file_lock(file->mu);
  ++file->handles;
  return file;
}

void ClientImpl::DropIfUnused(const FilePtr& file) {
  {
    std::lock_guard lock(write_back_mu_);
    if (written_.contains(file->inode)) return;
  }
  std::lock_guard lock(files_mu_);
  {
    std::lock_guard file_lock(file->mu);
    if (file->handles > 0 || file->users > 0 || file->transition || file->acquiring > 0 || file->written || file->returning)
      return;
  }
  const auto it = files_.find(file->inode);
  if (it != files_.end() && it->second == file) files_.erase(it);
}

ClientImpl::Leaving::Leaving(ClientImpl& client, std::vector<InodeId> inodes) : client_(client), inodes_(std::move(inodes)) {
  client_.leaving_.insert(inodes_.begin(), inodes_.end());
}

ClientImpl::Leaving::~Leaving() {
  std::lock_guard lock(client_.files_mu_);
  for (const InodeId inode : inodes_) client_.leaving_.erase(client_.leaving_.find(inode));
  client_.left_.notify_all();
}

Status ClientImpl::ReleaseFile(const FilePtr& file) {
  bool orphan = false;
  bool hold = false;
  std::optional<Leaving> leaving;
  {
    std::lock_guard files_lock(files_mu_);
    std::lock_guard lock(file->mu);
    if (--file->handles > 0) return Status::Ok();
    file->idle_since_ns = clock_->NowNanos();
    orphan = std::exchange(file->orphan, false);
    hold = std::exchange(file->held_at_master, false);
    if (orphan) leaving.emplace(*this, std::vector{file->inode});
  }
  if (!orphan) {
    if (hold) {
      // The master keeps its chunks for our sake when the last name goes: it may stop doing so.
      std::lock_guard lock(write_back_mu_);
      holds_to_close_.push_back(file->inode);
    }
    DropIfUnused(file);
    return Status::Ok();
  }
  // Others may have it open: what was written goes the way of any closed file's. If nobody has, the master recalls the lease and reclaims
  // the chunks.
  DropIfUnused(file);
  proto::Request request;
  request.mutable_close_orphans()->add_inodes(file->inode.value());
  const Status closed = CallSystem(std::move(request)).status();
  if (!closed.ok()) {  // said again by the write-back: its space is kept for this session until then
    std::lock_guard lock(write_back_mu_);
    holds_to_close_.push_back(file->inode);
  }
  return closed;
}

Result<Attributes> ClientImpl::LeasedAttributes(const Caller& caller, const FilePtr& file) {
  const Deadline deadline = steady_clock::now() + milliseconds(options_.request_timeout_ms);
  {
    std::unique_lock lock(files_mu_);
    while (leaving_.contains(file->inode)) {
      AboutToWait();
      left_.wait_for(lock, milliseconds(50));
      if (ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted while the file is removed");
      if (steady_clock::now() >= deadline)
        return Status(StatusCode::kTimeout, "inode " + ToString(file->inode) + ": the master does not answer whether it was removed");
    }
  }
  for (bool first = true;; first = false) {
    if (!first && !session_->LeasesValid()) {
      const auto left = std::chrono::duration_cast<milliseconds>(deadline - steady_clock::now()).count();
      CAIRN_RETURN_IF_ERROR(session_->WaitLeasesValid(left));
    }
    // Under a lease a recall asks whether the file is open here, and its handle is counted already. One that has come may have asked before that.
    const Entry cached = EntryOf(file->inode, nullptr);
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
    const Result<proto::Reply> asked = first ? CallAs(caller, std::move(request)) : CallSystem(std::move(request));
    if (asked.code() == StatusCode::kLeaseLost && steady_clock::now() < deadline) continue;  // with the session: the next one is asked
    CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, asked);
    const Entry granted = EntryOf(file->inode, nullptr);
    if (granted.attr.inode == file->inode && granted.valid_ns > 0) return granted.attr;
    {
      std::lock_guard lock(file->mu);
      // Recalled already, and the master was told that it is open.
      if (file->held_at_master) return FromProto(reply.has_entry() ? reply.entry().attr() : reply.layout().attr());
    }
    if (steady_clock::now() >= deadline)
      return Status(StatusCode::kTimeout, "inode " + ToString(file->inode) + ": no lease to open it; others keep using it");
  }
}

Result<Handle> ClientImpl::Open(const Caller& caller, InodeId inode, OpenFlags flags) {
  if (flags.write && !flags.truncate) GiveUpRefusedWrites(inode);
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, CachedOrFetched(caller, inode));
  if (entry.attr.type == FileType::kDirectory) {
    return Status(StatusCode::kIsDirectory, "inode " + ToString(inode) + " is a directory");
  }
  if (entry.attr.type != FileType::kRegular) {
    return Status(StatusCode::kInvalidArgument, "inode " + ToString(inode) + " is not a regular file");
  }
  auto handle = std::make_shared<OpenHandle>();
  handle->file = OpenFileEntry(inode, entry.attr.chunk_bytes);
  handle->caller = caller;
  handle->flags = flags;
  const auto open = [&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(const Attributes attr, LeasedAttributes(caller, handle->file));
    {
      std::lock_guard lock(handle->file->mu);
      handle->file->read_granted_ns = OpenFile::kNever;  // opening is no reading
    }
    const uint32_t mask = (flags.read ? kMayRead : 0) | (flags.write || flags.truncate ? kMayWrite : 0);
    switch (CheckPermission(attr, caller, mask, session_->squash_root())) {
      case Verdict::kAllowed:
        break;
      case Verdict::kDenied:
        return Status(StatusCode::kAccessDenied, "permission denied for inode " + ToString(inode));
      case Verdict::kAskMaster:
        CAIRN_RETURN_IF_ERROR(Access(caller, inode, mask));
        break;
    }
    if (flags.truncate) CAIRN_RETURN_IF_ERROR(TruncateFile(caller, handle->file, 0, true));
    return Status::Ok();
  };
  const Status status = open();
  if (!status.ok()) {
    (void)ReleaseFile(handle->file);  // the reason above is the one to report
    return status;
  }
  handle->errors_seen = handle->file->data->LastWriteError().number;
  // Pages from an earlier open are as good as the lease: they are invalidated whenever one ends.
  const auto view = cache_->Find(inode);
  handle->may_keep_cache = view && view->valid_ns > 0 && !flags.truncate && purges_ == 0;
  handle->opened_shared = cache_->Contended(inode);
  NoteOpened(*handle);
  return AddHandle(std::move(handle));
}

Handle ClientImpl::AddHandle(HandlePtr handle) {
  std::lock_guard lock(handles_mu_);
  const uint64_t number = next_handle_++;
  handles_.emplace(number, std::move(handle));
  return static_cast<Handle>(number);
}

ClientImpl::HandlePtr ClientImpl::FindHandle(Handle handle) {
  std::lock_guard lock(handles_mu_);
  const auto it = handles_.find(static_cast<uint64_t>(handle));
  return it == handles_.end() ? nullptr : it->second;
}

bool ClientImpl::MayKeepCache(Handle handle) {
  const HandlePtr open = FindHandle(handle);
  return open && open->may_keep_cache;
}

bool ClientImpl::OpenedShared(Handle handle) {
  const HandlePtr open = FindHandle(handle);
  return open && open->opened_shared;
}

Status ClientImpl::Close(Handle handle) {
  HandlePtr open;
  {
    std::lock_guard lock(handles_mu_);
    const auto it = handles_.find(static_cast<uint64_t>(handle));
    if (it == handles_.end()) return Status(StatusCode::kBadHandle, "the handle is not open");
    open = std::move(it->second);
    handles_.erase(it);
  }
  Status status;
  if (open->flags.write) {  // also when the last name is gone: another mount may have the file open
    if (rules_.Hold(ClientRule::kCloseWaitsForQuorum)) status = FlushFile(open->file);
    const Status pending = TakeError(*open);
    if (!pending.ok()) status = pending;
  }
  const Status released = ReleaseFile(open->file);
  // The file is closed and gone; that the master could not be told about an orphan is no failure of the
  // file's data.
  (void)released;
  return status;
}

void ClientImpl::Forget(InodeId inode) { cache_->MakeCold(inode); }

}  // namespace cairn::client
