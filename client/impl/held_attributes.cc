// Attributes that the holder of a file's write lease sets alone: they travel with the next commit (or with the answer to a recall), so
// that what tar, cp -p and rsync set on each file that they made costs no round trip.
//
//   utimes, chmod -> OpenFile::held, and at once the cache, so that every stat here shows them
//   -> the next commit (write-back, fsync, the end of the lease); whoever else asks for the inode recalls the lease first
//
// Held are times, and modes that only give rights. What takes a right away is told at once: a program that forbids something and hears
// that it is done must find it done, also when this client is gone a moment later. So are owners; a chown to the owner that the file has
// already only moves the ctime, and is held.
#include <sys/stat.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "client/impl/client_impl.h"
#include "client/interrupt.h"
#include "common/log.h"

namespace cairn::client {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

namespace {

constexpr uint32_t kRights = 0777;

// Neither an access list nor a set-id bit depends on it, and nobody loses a right.
bool OnlyGivesRights(const NodeView& view, uint32_t mode) {
  const uint32_t before = view.attr.mode;
  if (mode == before) return true;
  return (before & ~mode) == 0 && (mode & ~before & ~kRights) == 0 && !view.has_xattrs;
}

}  // namespace

bool ClientImpl::DecidesAlone(const NodeView& view, const Caller& caller, const SetAttributes& change) const {
  const Attributes& attr = view.attr;
  if (view.lease.kind != LeaseKind::kWrite || change.size || change.kill_priv) return false;
  // As the master: the owner or root, who may be somebody else there.
  if (caller.uid == 0 ? session_->squash_root() : caller.uid != attr.uid) return false;
  // The master takes the set-group-id bit away from who is not in the group.
  if (change.mode && (!OnlyGivesRights(view, *change.mode) || (attr.mode & S_ISGID) != 0)) return false;
  if (change.mode && *change.mode != attr.mode && !session_->takes_modes()) return false;
  if (!change.uid && !change.gid) return true;
  // Also a chown that changes no owner takes the set-id bits and the capabilities away.
  const bool same = change.uid.value_or(attr.uid) == attr.uid && change.gid.value_or(attr.gid) == attr.gid;
  return same && (attr.mode & (S_ISUID | S_ISGID)) == 0 && !view.has_xattrs;
}

Result<std::optional<Entry>> ClientImpl::HoldAttributes(const Caller& caller, const FilePtr& file,
                                                      const SetAttributes& change) {
  // Inside the gate no lease ends, and with the order no commit is on its way.
  CAIRN_ASSIGN_OR_RETURN(const FileUse use,
                         EnterIfHolding(file, steady_clock::now() + milliseconds(options_.request_timeout_ms)));
  if (!use) return std::optional<Entry>();
  std::lock_guard order(file->order_mu);
  const auto view = cache_->Find(file->inode);
  if (!view || !DecidesAlone(*view, caller, change)) return std::optional<Entry>();
  const TimeSpec now = Now();
  // It moves also when this clock is behind that of whoever changed the file before.
  TimeSpec later = view->attr.ctime;
  if (++later.nanos == 1'000'000'000) later = {later.seconds + 1, 0};
  HeldAttributes held{.ctime = std::max(now, later)};
  held.atime = change.atime_now ? now : change.atime;
  held.mtime = change.mtime_now ? now : change.mtime;
  if (change.mode) held.add_mode = *change.mode & ~view->attr.mode;
  const TimeSpec buffered = file->data->Mtime();
  {
    std::lock_guard lock(file->mu);
    // Writes before this must not move the time again when they are committed.
    if (held.mtime && buffered != TimeSpec{}) file->ignored_mtime = buffered;
    if (!file->held) file->held.emplace();
    file->held->Merge(held);
  }
  cache_->SetHeld(file->inode, held);
  MarkWritten(file, /*unsynced=*/false);
  // The session may have been lost in between; the master then decides anew.
  const Entry entry = EntryOf(file->inode, nullptr);
  return entry.attr.inode == file->inode ? std::optional(entry) : std::nullopt;
}

// What is given and then taken away must arrive in this order: nothing overtakes rights that have left already.
Status ClientImpl::AwaitRights(std::unique_lock<std::mutex>& lock, OpenFile& file, Deadline deadline) {
  while (file.rights_under_way > 0) {
    AboutToWait();
    file.changed.wait_for(lock, milliseconds(50));
    if (file.rights_under_way == 0) break;
    if (ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted while earlier rights are told to the master");
    if (steady_clock::now() >= deadline)
      return Status(StatusCode::kTimeout, "inode " + ToString(file.inode) + ": the master does not answer an earlier change of its mode");
  }
  return Status::Ok();
}

Status ClientImpl::TellHeld(const FilePtr& file) {
  const Deadline deadline = steady_clock::now() + milliseconds(options_.request_timeout_ms);
  AwaitReturned(*file);
  {
    std::unique_lock lock(file->mu);
    CAIRN_RETURN_IF_ERROR(AwaitRights(lock, *file, deadline));
    if (!file->held) return Status::Ok();
  }
  CAIRN_ASSIGN_OR_RETURN(const FileUse use, EnterIfWriting(file, deadline));
  if (!use) return Status::Ok();  // they went with the lease
  std::lock_guard order(file->order_mu);
  std::vector<CommitItem> items(1);
  CommitItem& item = items.front();
  item.file = file;
  {
    std::lock_guard lock(file->attach_mu);
    item.lease = file->attached.number;
  }
  TakeCommit(file, &item.commit);
  if (item.commit.empty()) return Status::Ok();
  SendCommits(items);
  if (IsOver(item.result)) return Status::Ok();  // they went with the lease
  if (!item.result.ok()) {
    RestoreCommit(*file, std::move(item.commit));
    MarkWritten(file);
  }
  return item.result;
}

Status ClientImpl::TellRights(InodeId inode) {
  const FilePtr file = FindFile(inode);
  if (!file) return Status::Ok();
  {
    std::lock_guard lock(file->mu);
    const bool given = file->rights_under_way > 0 || (file->held && file->held->add_mode != 0);
    if (!given) return Status::Ok();
  }
  return TellHeld(file);
}

void ClientImpl::CompleteCommit(const FilePtr& file, PendingCommit* commit) {
  const auto view = cache_->Peek(file->inode);
  std::lock_guard lock(file->mu);
  if (commit->mtime && file->ignored_mtime == commit->mtime) commit->mtime.reset();
  commit->held = std::exchange(file->held, std::nullopt);
  if (commit->held && commit->held->add_mode != 0) {
    ++file->rights_under_way;
    commit->rights_under_way = std::shared_ptr<const void>(file.get(), [file](const void*) {
      std::lock_guard done(file->mu);
      --file->rights_under_way;
      file->changed.notify_all();
    });
  }
  // Read since: the master may have been told of that already.
  if (commit->held && commit->held->atime && view) commit->held->atime = std::max(*commit->held->atime, view->attr.atime);
}

void ClientImpl::RestoreCommit(OpenFile& file, PendingCommit commit) {
  if (commit.held) {
    HeldAttributes held = *commit.held;
    std::lock_guard lock(file.mu);
    if (file.held) held.Merge(*file.held);  // set since
    file.held = held;
  }
  file.data->RestoreCommit(std::move(commit));
}

void ClientImpl::DropHeld(OpenFile& file) {
  std::lock_guard lock(file.mu);
  file.held.reset();
}

void ClientImpl::LoseHeld(OpenFile& file) {
  std::lock_guard lock(file.mu);
  if (!std::exchange(file.held, std::nullopt)) return;
  CAIRN_LOG(Warning, "inode {}: attributes that were set a moment ago are lost with its lease", ToString(file.inode));
}

}  // namespace cairn::client
