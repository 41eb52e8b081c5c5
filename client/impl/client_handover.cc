#include "client/impl/client_handover.h"

#include <array>
#include <thread>

#include "client/impl/client_impl.h"
#include "client/interrupt.h"
#include "client/session/convert.h"
#include "client/write_origin.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::client {
namespace {

constexpr std::chrono::milliseconds kHandoverPoll{1};

// Part of the record: add only at the end.
auto FlagsOf(OpenHandle& handle) {
  OpenFlags& open = handle.flags;
  HandleAppendState& appends = handle.appends;
  return std::array{&open.read,
                    &open.write,
                    &open.append,
                    &open.truncate,
                    &open.direct,
                    &open.sync,
                    &open.no_atime,
                    &open.execute,
                    &handle.opened_shared,
                    &handle.caller.from_kernel,
                    &appends.created_file,
                    &appends.asked,
                    &appends.overridden,
                    &appends.asynchronous,
                    &appends.hidden};
}

void ExportCaller(const Caller& caller, proto::ClientHandover::Handle* saved) {
  saved->set_pid(caller.pid);
  saved->set_maps_groups(caller.group_map != nullptr);
  *saved->mutable_caller() = ToProto(caller);
}

Caller ImportCaller(const proto::ClientHandover::Handle& saved, const GroupMap* groups) {
  const proto::Credentials& user = saved.caller();
  Caller caller{.uid = user.uid(),
                .gid = user.gid(),
                .pid = saved.pid(),
                .group_map = saved.maps_groups() ? groups : nullptr,
                .groups = {user.groups().begin(), user.groups().end()},
                .umask = user.umask()};
  if (user.has_capabilities()) caller.capabilities = user.capabilities();
  for (const proto::CapabilityGrant& grant : user.grants())
    caller.grants.push_back({grant.uid(), grant.gid(), grant.capabilities()});
  return caller;
}

bool IsWithinAppend(const FilePtr& file) {
  std::shared_ptr<AppendCall> call;
  {
    const MutexLock lock(file->mu);
    if (file->appends.call_lease != 0) call = file->appends.call;
  }
  if (call != nullptr && !call->AwaitEnd(kHandoverPoll)) return true;
  const MutexLock lock(file->mu);
  file->appends.call_lease = 0;
  return false;
}

}  // namespace

void ClientHandover::WriteBackMappedPages() { client_.mapped_.WriteBackAll(); }

void ClientHandover::WithdrawLockWaits() { client_.locks_.WithdrawWaits(); }

Status ClientHandover::Settle() {
  CAIRN_RETURN_IF_ERROR(client_.StopQueueing());
  const std::vector<FilePtr> files = client_.files_.All();
  if (std::ranges::any_of(files, IsWithinAppend))
    return {StatusCode::kWouldBlock, "a program is in the middle of an append"};
  if (std::ranges::any_of(files, HasDeferredPages))
    return {StatusCode::kWouldBlock, "mapped pages are still being written back"};
  // First, because ending a lease would drop what cannot be written.
  for (const FilePtr& file : files) {
    CAIRN_ASSIGN_OR_RETURN(const FileUse use, EnterIfWriting(file, Deadline::max()));
    if (!use) continue;
    if (Status flushed = file->data->Flush(); !flushed.ok() && file->data->DirtyBytes() != 0) return flushed;
  }
  if (!sealing_.exchange(true)) {
    client_.workers_->Run([this] {
      const InterruptScope scope([this] { return client_.shutdown_.GaveUp(); });
      client_.lowering_.LowerIdle(client_.files_.All(), LeaseKind::kRead, /*only_if_idle=*/false);
      client_.holds_.CloseHolds();
      sealing_ = false;
    });
  }
  for (;; std::this_thread::sleep_for(kHandoverPoll)) {
    settled_recalls_ = client_.recalls_.count();
    if (Idle()) break;
    if (ThreadInterrupted()) return {StatusCode::kInterrupted, "writes are still being sealed"};
  }
  client_.access_times_.PostAccessTimes();
  // The reply also proves that earlier answers to recalls have arrived. MasterCalls::Sync would consume the
  // report of a loss.
  proto::Request sync;
  sync.mutable_sync();
  return client_.master_.CallSystem(std::move(sync)).status();
}

bool ClientHandover::Idle() const {
  return !sealing_ && client_.recalls_.idle() && !client_.evictor_.evicting() && !client_.purger_.purging() &&
         client_.kernel_.idle() && client_.recalls_.count() == settled_recalls_;
}

bool ClientHandover::Freeze(proto::ClientHandover* record) {
  if (!Idle() || !client_.written_.Files().empty() || !client_.session_.Freeze(record)) return false;
  client_.cache_.Export(record);
  const bool no_lock_requests = client_.locks_.Export(record);
  ExportHandles(record);
  for (const InodeId inode : client_.files_.untold().Inodes()) record->add_untold_losses(inode.value());
  // The master repeats what it asks from here on. What it asked meanwhile may be half done.
  if (no_lock_requests && Idle() && client_.session_.AllAnswered()) return true;
  Thaw();
  return false;
}

void ClientHandover::Thaw() { client_.session_.Thaw(); }

void ClientHandover::ExportHandles(proto::ClientHandover* record) const {
  const HandleTable::Contents contents = client_.handles_.Export();
  record->set_next_handle(contents.next_handle);
  for (const auto& [number, handle] : contents.by_number) {
    OpenFile& file = *handle->file;
    proto::ClientHandover::Handle* saved = record->add_handles();
    saved->set_number(number);
    saved->set_inode(file.inode.value());
    saved->set_chunk_bytes(file.chunk_bytes);
    saved->set_lock_lost(handle->lock_lost);
    ExportCaller(handle->caller, saved);
    *saved->mutable_error() = ToProto(UnseenError(*handle));
    if (const DataLoss loss = LastLoss(*handle); loss.at_ns != 0) {
      *saved->mutable_loss() = ToProto(loss.status);
      saved->set_loss_at_ns(loss.at_ns);
    }
    saved->set_master_loss(handle->master_losses_seen != file.master_losses);
    const MutexLock lock(file.mu);
    for (const bool* flag : FlagsOf(*handle)) saved->add_flags(*flag);
    saved->set_writes(handle->appends.writes);
    saved->set_orphan(file.orphan);
    saved->set_held_at_master(file.held_at_master);
  }
}

void ClientHandover::Inherit(const proto::ClientHandover& record, const GroupMap* groups) {
  client_.cache_.Import(record);
  client_.locks_.Import(record);
  for (const uint64_t inode : record.untold_losses())
    client_.files_.untold().Add(InodeId(inode), Lost::kMetadata);
  HandleTable::Contents contents{.next_handle = record.next_handle()};
  for (const proto::ClientHandover::Handle& saved : record.handles()) {
    const auto handle = contents.by_number[saved.number()] = std::make_shared<OpenHandle>();
    handle->file = client_.files_.Open(InodeId(saved.inode()), saved.chunk_bytes());
    handle->caller = ImportCaller(saved, groups);
    handle->lock_lost = saved.lock_lost();
    handle->own_loss_taken = FromProto(saved.error()).ok();
    if (saved.has_loss()) {
      handle->own_loss = {saved.loss_at_ns(), FromProto(saved.loss())};
    } else if (!handle->own_loss_taken) {
      handle->own_loss = {handle->file->shared.clock->NowNanos(), FromProto(saved.error())};
    }
    // Any number but the file's makes the next sync fail.
    if (saved.master_loss()) handle->master_losses_seen = UINT64_MAX;
    handle->appends.writes = saved.writes();
    for (int index = 0; bool* flag : FlagsOf(*handle)) {
      if (index < saved.flags_size()) *flag = saved.flags(index++);
    }
    OpenFile& file = *handle->file;
    const MutexLock lock(file.mu);
    file.orphan = saved.orphan();
    file.held_at_master = saved.held_at_master();
  }
  client_.handles_.Import(std::move(contents));
}

}  // namespace cairn::client
