#include "client/ops/attribute_writer.h"

#include <sys/stat.h>

#include <algorithm>
#include <mutex>
#include <string_view>
#include <utility>

#include "client/interrupt.h"
#include "client/permission.h"
#include "client/session/convert.h"
#include "common/capabilities.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

constexpr uint32_t kRights = 0777;

// Neither an access list nor a set-id bit depends on it, and nobody loses a right.
bool OnlyGivesRights(const NodeView& view, uint32_t mode) {
  const uint32_t before = view.attr.mode;
  if (mode == before) return true;
  return (before & ~mode) == 0 && (mode & ~before & ~kRights) == 0 && !view.has_xattrs;
}

}  // namespace

std::optional<uint32_t> RightsOfMinimalAcl(std::string_view acl) {
  using namespace std::string_view_literals;
  constexpr size_t kEntryBytes = 8;
  if (acl.size() != 4 + 3 * kEntryBytes || !acl.starts_with("\2\0\0\0"sv)) return std::nullopt;
  acl.remove_prefix(4);
  uint32_t rights = 0;
  for (const char tag : {'\x01', '\x04', '\x20'}) {
    if (acl[0] != tag || acl[1] != 0 || (acl[2] & ~7) != 0 || acl[3] != 0) return std::nullopt;
    rights = rights << 3 | static_cast<uint32_t>(acl[2]);
    acl.remove_prefix(kEntryBytes);
  }
  return rights;
}

AttributeWriter::AttributeWriter(Session* session, LeaseCache* cache, MasterCalls* master,
                                 WrittenFileSet* written, OpenFileTable* files, HandleTable* handles,
                                 OpenHolds* holds, LeaseGate* gate, AccessTimeTracker* access_times,
                                 CommitSender* commits, LeaseLowering* lowering, AttributeReader* attributes,
                                 WriteOps* writes, const Clock* clock, int64_t request_timeout_ms)
    : session_(session),
      cache_(cache),
      master_(master),
      written_(written),
      files_(files),
      handles_(handles),
      holds_(holds),
      gate_(gate),
      access_times_(access_times),
      commits_(commits),
      lowering_(lowering),
      attributes_(attributes),
      writes_(writes),
      clock_(clock),
      request_timeout_ms_(request_timeout_ms) {}

Result<Entry> AttributeWriter::SetAttr(const Caller& caller, InodeId inode, const SetAttributes& change) {
  if (change.size) {
    if (*change.size != 0) lowering_->GiveUpRefusedWrites(inode);
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, attributes_->CachedOrFetched(caller, inode));
    if (entry.attr.type == FileType::kDirectory)
      return Status(StatusCode::kIsDirectory, "a directory has no size to set");
    if (entry.attr.type != FileType::kRegular)
      return Status(StatusCode::kInvalidArgument, "not a regular file");
    CAIRN_RETURN_IF_ERROR(commits_->TellRights(inode));
    const FilePtr file = files_->Open(inode, entry.attr.chunk_bytes);
    const HandlePtr handle = handles_->Find(change.by_handle);
    const bool open_for_write = handle && handle->file == file && handle->flags.write;
    Status status = open_for_write ? CheckLockKept(*handle) : attributes_->Access(caller, inode, kMayWrite);
    if (status.ok())
      status = writes_->TruncateFile(caller, file, *change.size, open_for_write, change.only_grow);
    const Status released = holds_->ReleaseFile(file);
    if (!status.ok()) return status;
    if (!released.ok()) return released;
  }
  const bool more = change.mode || change.uid || change.gid || change.atime || change.mtime ||
                    change.atime_now || change.mtime_now || change.kill_priv;
  if (!more) return attributes_->CachedOrFetched(caller, inode);
  const FilePtr file = files_->Find(inode);
  if (file) {
    CAIRN_ASSIGN_OR_RETURN(const std::optional<Entry> changed, HoldAttributes(caller, file, change));
    if (changed) return *changed;
    CAIRN_RETURN_IF_ERROR(commits_->TellHeld(file));
  }
  proto::Request request;
  proto::SetAttrOp* op = request.mutable_set_attr();
  op->set_inode(inode.value());
  if (change.mode) op->set_mode(*change.mode);
  if (change.uid) op->set_uid(*change.uid);
  if (change.gid) op->set_gid(*change.gid);
  if (change.atime) *op->mutable_atime() = ToProto(*change.atime);
  if (change.mtime) *op->mutable_mtime() = ToProto(*change.mtime);
  op->set_atime_now(change.atime_now);
  op->set_mtime_now(change.mtime_now);
  op->set_kill_priv(change.kill_priv);
  if (change.atime || change.atime_now) access_times_->PostAccess(inode, cache_->TakeAccess(inode));
  std::unique_lock<Mutex> order;
  if (file && (change.mtime || change.mtime_now)) {
    // Writes before this must not move the time again when they are committed. order_mu: no commit with an
    // older time is on its way behind this request.
    order = std::unique_lock(file->order_mu, std::defer_lock);
    CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
    const TimeSpec buffered = file->data->Mtime();
    MutexLock lock(file->mu);
    if (buffered != TimeSpec{}) file->ignored_mtime = buffered;
  }
  const uint64_t before = files_->lease_ends();
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  if (order.owns_lock()) order.unlock();
  return attributes_->EntryAfter(caller, inode, reply.entry().attr(), before);
}

Result<bool> AttributeWriter::HoldModeOfAcl(const Caller& caller, InodeId inode, const std::string& name,
                                            const std::string& value, uint32_t flags) {
  const std::optional<uint32_t> rights =
      name == AbsentXattrs::kAccessAcl && flags == 0 ? RightsOfMinimalAcl(value) : std::nullopt;
  const FilePtr file = rights ? files_->Find(inode) : nullptr;
  const std::optional<NodeView> view = file ? cache_->Find(inode) : std::nullopt;
  // A stored list has to be removed.
  if (!view || view->lease.kind != LeaseKind::kWrite || view->attr.has_acl) return false;
  CAIRN_ASSIGN_OR_RETURN(const std::optional<Entry> changed,
                         HoldAttributes(caller, file, {.mode = (view->attr.mode & ~kRights) | *rights}));
  return changed && !changed->attr.has_acl;
}

Result<std::optional<Entry>> AttributeWriter::HoldAttributes(const Caller& caller, const FilePtr& file,
                                                             const SetAttributes& change) {
  // The gate keeps the lease from ending, and order_mu excludes a commit in flight.
  CAIRN_ASSIGN_OR_RETURN(const FileUse use, gate_->EnterIfHolding(file, DeadlineAfter(request_timeout_ms_)));
  if (!use) return std::optional<Entry>();
  std::unique_lock order(file->order_mu, std::defer_lock);
  CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
  const auto view = cache_->Find(file->inode);
  if (!view || !DecidesAlone(*view, caller, change)) return std::optional<Entry>();
  const TimeSpec now = WallTime(*clock_);
  // It moves also when this clock is behind that of whoever changed the file before.
  TimeSpec later = view->attr.ctime;
  if (++later.nanos == 1'000'000'000) later = {later.seconds + 1, 0};
  HeldAttributes held{.ctime = std::max(now, later)};
  held.atime = change.atime_now ? now : change.atime;
  held.mtime = change.mtime_now ? now : change.mtime;
  if (change.mode) held.add_mode = *change.mode & ~view->attr.mode;
  Hold(file, held);
  // The session may have been lost in between; the master then decides anew.
  const Entry entry = attributes_->EntryOf(file->inode, nullptr);
  return entry.attr.inode == file->inode ? std::optional(entry) : std::nullopt;
}

void AttributeWriter::Hold(const FilePtr& file, const HeldAttributes& held) {
  const TimeSpec buffered = file->data->Mtime();
  {
    MutexLock lock(file->mu);
    // Writes before this must not move the time again when they are committed.
    if (held.mtime && buffered != TimeSpec{}) file->ignored_mtime = buffered;
    if (!file->held) file->held.emplace();
    file->held->Merge(held);
    file->uncommitted.OnSet(held.ctime);
  }
  cache_->SetHeld(file->inode, held);
  written_->Mark(file, /*unsynced=*/false);
}

Status AttributeWriter::HoldTimes(const FilePtr& file, const HeldAttributes& times) {
  CAIRN_RETURN_IF_ERROR(session_->WaitLeasesValid(request_timeout_ms_));
  CAIRN_ASSIGN_OR_RETURN(const FileUse use, gate_->EnterIfHolding(file, DeadlineAfter(request_timeout_ms_)));
  if (!use || use.lease().kind != LeaseKind::kWrite)
    return {StatusCode::kLeaseLost, "the lease of inode " + ToString(file->inode) + " was lost"};
  std::unique_lock order(file->order_mu, std::defer_lock);
  CAIRN_RETURN_IF_ERROR(LockInterruptibly(order));
  Hold(file, times);
  return Status::Ok();
}

bool AttributeWriter::DecidesAlone(const NodeView& view, const Caller& caller,
                                   const SetAttributes& change) const {
  const Attributes& attr = view.attr;
  if (view.lease.kind != LeaseKind::kWrite || change.size || change.kill_priv) return false;
  // The master's rule: only the owner or root, and the master may map the caller to another user.
  if (session_->rights().Replaces(caller) || (caller.uid != 0 && caller.uid != attr.uid)) return false;
  if (caller.uid != attr.uid && (~CapabilitiesOf(caller) & (kCapFowner | kCapChown)) != 0) return false;
  // The master clears the set-group-id bit if the caller is not in the group.
  if (change.mode && (!OnlyGivesRights(view, *change.mode) || (attr.mode & S_ISGID) != 0)) return false;
  if (change.mode && *change.mode != attr.mode && !session_->takes_modes()) return false;
  if (!change.uid && !change.gid) return true;
  // Also a chown that changes no owner takes the set-id bits and the capabilities away.
  const bool same = change.uid.value_or(attr.uid) == attr.uid && change.gid.value_or(attr.gid) == attr.gid;
  return same && (attr.mode & (S_ISUID | S_ISGID)) == 0 && !view.has_xattrs;
}

}  // namespace cairn::client
