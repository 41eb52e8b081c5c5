#include "client/behind/change_sender.h"

#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <map>

#include "client/interrupt.h"
#include "client/session/convert.h"
#include "common/escape.h"
#include "common/log.h"
#include "common/threads.h"

namespace cairn::client {
namespace {

constexpr std::chrono::milliseconds kResendPause{200};
constexpr std::chrono::milliseconds kLoweringInterval{250};
constexpr int64_t kUntilAnsweredMs = int64_t{3650} * 86'400'000;
constexpr int64_t kPathPatienceMs = 1000;

bool CanPass(const Status& status) {
  const StatusCode code = status.code();
  return (WorthAnotherTry(status) && code != StatusCode::kInterrupted) || code == StatusCode::kNoQuorum ||
         code == StatusCode::kBusy || code == StatusCode::kSequenceGap;
}

// Paths for people, as far as the master tells them within a second.
class PathNames {
 public:
  PathNames(const ChangeQueue::Discarded& discarded, LookupOps& lookups) : lookups_(lookups) {
    for (const QueuedChange& change : discarded.changes) {
      if (change.requests.empty() || !change.requests.front().has_mkdir()) continue;
      const proto::Request& request = change.requests.front();
      paths_[InodeId(request.queued().new_inode())] = Of(change.names.front());
    }
  }

  std::string Of(const std::pair<InodeId, std::string>& name) {
    const std::string& directory = Of(name.first);
    return directory + (directory.ends_with('/') ? "" : "/") + name.second;
  }

  const std::string& Of(InodeId inode) {
    const auto [it, fresh] = paths_.try_emplace(inode, "inode " + ToString(inode));
    if (!fresh) return it->second;
    const InterruptScope scope([this] { return std::chrono::steady_clock::now() > deadline_; });
    if (auto path = ThreadInterrupted() ? Result<std::string>(it->second) : lookups_.ShownPath(inode);
        path.ok())
      it->second = *std::move(path);
    return it->second;
  }

 private:
  LookupOps& lookups_;
  const std::chrono::steady_clock::time_point deadline_ =
      std::chrono::steady_clock::now() + std::chrono::milliseconds(kPathPatienceMs);
  std::map<InodeId, std::string> paths_;
};

std::string DescribeChange(const QueuedChange& change, PathNames& paths) {
  if (change.names.empty()) return "set attributes of " + paths.Of(change.inodes.front());
  std::string subject = paths.Of(change.names.front());
  if (change.requests.empty()) return (change.file ? "write " : "change ") + subject;
  const proto::Request& request = change.requests.front();
  if (request.has_rename()) return "rename " + subject + " to " + paths.Of(change.names.back());
  if (request.has_set_attr()) return (change.file ? "write " : "set attributes of ") + subject;
  return proto::Request::descriptor()->FindFieldByNumber(request.op_case())->name() + " " + subject;
}

}  // namespace

void ChangeSender::Start() {
  thread_ = StartThread([this] { Run(); });
}

void ChangeSender::Stop() {
  if (!thread_.joinable()) return;
  (void)queue_.Drain();  // the thread discards what is left
  stopping_ = true;
  {
    const MutexLock lock(queue_.mu);
    queue_.Fail({StatusCode::kCancelled, "the mount ended before the cluster took them"});
  }
  thread_.join();
  ports_.leases->Lower(DirectoryLeases::Which::kAll);
}

void ChangeSender::Run() {
  pthread_setname_np(pthread_self(), "write-behind");
  const InterruptScope scope([this] { return stopping_.load(); });
  auto lowered = std::chrono::steady_clock::now();
  for (bool last = false; !last;) {
    last = stopping_;
    const std::vector<QueuedChange*> batch = queue_.TakeBatch();
    if (const Status sent = Send(batch); !sent.ok()) {
      const MutexLock lock(queue_.mu);
      queue_.Fail(sent);
    }
    if (const Status failure = queue_.failure(); !failure.ok()) Discard(failure);
    if (const auto now = std::chrono::steady_clock::now(); now - lowered >= kLoweringInterval) {
      lowered = now;
      ports_.leases->Lower(DirectoryLeases::Which::kIdle);
    }
  }
}

Status ChangeSender::Persist(const std::function<Status()>& attempt) {
  for (bool told = false;; told = true) {
    Status status = attempt();
    if (!CanPass(status) || queue_.failed()) return status;
    if (status.code() == StatusCode::kSequenceGap) continue;
    if (!told) CAIRN_LOG(Warning, "queued changes wait: {}", status.message());
    std::this_thread::sleep_for(kResendPause);
  }
}

Status ChangeSender::Send(Batch batch) {
  if (batch.empty()) return Status::Ok();
  if (const QueuedChange& first = *batch.front(); first.order == QueuedChange::Order::kReplaces) {
    const auto& [parent, name] = first.names.front();
    const Status synced = ports_.rename_sync->SyncSource(first.caller, parent, name);
    if (!synced.ok()) ports_.rename_sync->CountUnsynced(first.names.back().second, synced);
  }
  Status failure;
  // Files are attached after each attempt: a recall of one must not wait for a later change that is stuck.
  size_t attached = 0;
  const Status sent = Persist([&] {
    Status status = SendRequests(batch.subspan(attached));
    for (; attached < batch.size() && batch[attached]->requests.empty() && failure.ok();
         attached += failure.ok())
      failure = Attach(*batch[attached]);
    return failure.ok() ? status : Status(StatusCode::kIoError, failure.message());
  });
  const size_t done = Confirm(batch.first(attached), &failure);
  for (QueuedChange* change : batch) {
    if (change->file) Release(*change->file);
  }
  queue_.Retire(done);
  return failure.ok() ? sent : failure;
}

Status ChangeSender::SendRequests(Batch batch) {
  std::vector<Sent> all;
  for (QueuedChange* change : batch) {
    for (const proto::Request& request : change->requests) {
      if (!all.empty() && !all.back().ticket.ok()) break;
      const uint64_t after = all.empty() ? 0 : all.back().ticket->number();
      all.push_back(Begin(*change, request, after));
    }
  }
  // The last first, so that this thread is woken once.
  std::vector<std::optional<Result<proto::Reply>>> replies(all.size());
  for (size_t i = all.size(); i-- > 0;)
    replies[i] = all[i].ticket.ok() ? ports_.session->Wait(*all[i].ticket) : all[i].ticket.status();
  Status refusal;
  for (size_t i = 0; i < all.size(); ++i) {
    if (replies[i]->ok()) Applied(all[i], **replies[i]);
    if (refusal.ok()) refusal = replies[i]->status();
  }
  return refusal;
}

ChangeSender::Sent ChangeSender::Begin(QueuedChange& change, proto::Request request, uint64_t after) {
  request.mutable_queued()->set_after(after);
  auto leaving = change.removed ? ports_.files->LeaveIfClosed(change.removed) : OpenFileTable::Leaving();
  if (request.has_unlink()) request.mutable_unlink()->set_open_here(!leaving);
  if (request.has_rename() && change.removed) request.mutable_rename()->set_target_open_here(!leaving);
  CallOptions options{.timeout_ms = kUntilAnsweredMs};
  std::shared_ptr<OpenHandle> opened;
  if (request.has_create()) {
    // Open before a recall of its lease, which would report it as closed.
    opened = std::make_shared<OpenHandle>();
    options.on_reply = [this, opened](const proto::Reply& reply) {
      const proto::Attr& attr = reply.entry().attr();
      opened->file = ports_.files->Open(InodeId(attr.inode()), attr.chunk_bytes());
      opened->queued_tenure = ports_.cache->Lease(InodeId(attr.inode())).tenure;
    };
  } else if (request.has_mkdir()) {
    options.on_reply = [this](const proto::Reply& reply) {
      ports_.cache->NoteNamesExposed(InodeId(reply.entry().attr().inode()));
    };
  }
  return {&change, ports_.session->Begin(std::move(request), options), std::move(leaving), std::move(opened)};
}

void ChangeSender::Applied(Sent& sent, const proto::Reply& reply) {
  QueuedChange& change = *sent.change;
  if (sent.opened) {
    sent.opened->caller = change.caller;
    sent.opened->flags = change.file->flags;
    ports_.opens->AddCreated(sent.opened, change.file->handle);
  }
  if (change.removed) ports_.names->FileRemoved(reply.remove());
  // The kernel was promised a lease, and the master has granted none.
  const InodeId made(change.requests.front().queued().new_inode());
  if (made && ports_.cache->Lease(made).kind == LeaseKind::kNone) ports_.kernel->InvalidateLater(made);
  change.requests.erase(change.requests.begin());
}

Status ChangeSender::Attach(QueuedChange& change) {
  if (!change.file) return Status::Ok();
  QueuedFile& file = *change.file;
  HeldAttributes times;
  {
    const MutexLock lock(queue_.mu);
    file.state = QueuedFile::State::kAttaching;
    const Attributes& attr = queue_.overlay().Find(file.inode)->attr;
    times = {.atime = attr.atime, .mtime = attr.mtime, .ctime = attr.ctime};
  }
  const HandlePtr handle = ports_.handles->Find(file.handle);
  const Status written = Persist([&] {
    const InterruptScope scope([this] { return queue_.failed(); });
    CAIRN_RETURN_IF_ERROR(ports_.session->WaitLeasesValid(kUntilAnsweredMs));
    // The file's own lease may have been recalled. Its directory's keeps others from finding it.
    if (!ports_.leases->Unreturned(change.names.front().first))
      return Status(StatusCode::kLeaseLost, "the mount has lost its lease on the directory");
    if (!file.data.empty())
      CAIRN_RETURN_IF_ERROR(
          ports_.writes->Write(file.handle, 0, std::as_bytes(std::span(file.data)), std::nullopt).status());
    Status held = ports_.attribute_writer->HoldTimes(handle->file, times);
    if (held.code() != StatusCode::kLeaseLost) return held;
    return ports_.attribute_writer
        ->SetAttr(file.caller, file.inode, {.atime = times.atime, .mtime = times.mtime})
        .status();
  });
  CAIRN_RETURN_IF_ERROR(written);
  handle->queued_tenure.reset();
  ports_.session->meter().Count({file.inode.value(), file.caller.uid}, 0, file.data.size());
  const MutexLock lock(queue_.mu);
  queue_.CountBytes(-static_cast<int64_t>(std::exchange(file.data, {}).size()));
  file.state = QueuedFile::State::kAttached;
  queue_.overlay().Find(file.inode)->whole = false;
  queue_.NoteProgress();
  return Status::Ok();
}

size_t ChangeSender::Confirm(Batch batch, Status* failure) {
  if (!ports_.rules.Hold(ServiceRule::kQueueAwaitsCloses)) return batch.size();
  for (const QueuedChange* change : batch) {
    if (change->file) ports_.handles->Find(change->file->handle)->file->data->FlushThen([](bool) {});
  }
  ports_.writes->SendHeld(Sender::kThisThread);
  const InterruptScope scope([this] { return queue_.failed(); });
  for (size_t i = 0; i < batch.size(); ++i) {
    if (!batch[i]->file) continue;
    const Handle handle = batch[i]->file->handle;
    Status confirmed = Persist([&] { return ports_.writes->Flush(handle); });
    if (confirmed.ok()) confirmed = LastLoss(*ports_.handles->Find(handle)).status;
    if (!confirmed.ok()) {
      *failure = confirmed;
      return i;
    }
    const MutexLock lock(queue_.mu);
    queue_.NoteProgress();
  }
  return batch.size();
}

// From here on a file that is still open is an ordinary one.
void ChangeSender::Release(QueuedFile& file) {
  if (ports_.handles->Find(file.handle) == nullptr) return;
  bool close = true;
  {
    const MutexLock lock(queue_.mu);
    if (file.state == QueuedFile::State::kAttached) {
      close = file.closed;
      queue_.ForgetFile(file.handle);
    }
  }
  if (close) ports_.opens->Abandon(file.handle);
}

void ChangeSender::Discard(const Status& why) {
  ports_.leases->StandBack();
  const ChangeQueue::Discarded discarded = queue_.BeginDiscard();
  std::vector<std::pair<InodeId, uint64_t>> directories;
  for (const auto& [inode, node] : discarded.nodes) {
    ports_.kernel->InvalidateLater(inode);
    if (node.attr.type != FileType::kDirectory) continue;
    ports_.kernel->InvalidateNames({.inode = inode, .type = FileType::kDirectory, .names = true});
    if (const HeldLease lease = ports_.cache->Lease(inode); lease.kind == LeaseKind::kWrite)
      directories.emplace_back(inode, lease.number);
  }
  // Returned without a commit, they are on record as incomplete, for `cairn sync`.
  if (!directories.empty()) ports_.evictor->Release(directories);
  PathNames paths(discarded, *ports_.lookups);
  std::vector<std::string> descriptions;
  CAIRN_LOG(Error, "{} queued changes are discarded: {}", discarded.changes.size(), why.message());
  for (const QueuedChange& change : discarded.changes) {
    descriptions.push_back(EscapeLine(DescribeChange(change, paths)));
    CAIRN_LOG(Error, "discarded: {}", descriptions.back());
  }
  queue_.EndDiscard(discarded, std::move(descriptions));
}

}  // namespace cairn::client
