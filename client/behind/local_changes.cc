#include "client/behind/local_changes.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstdio>  // RENAME_NOREPLACE

#include "client/permission.h"
#include "client/session/convert.h"
#include "common/capabilities.h"

// NOLINTBEGIN(clang-diagnostic-thread-safety-precise): each class's `queue_` is the same queue
namespace cairn::client {
namespace {

constexpr uint32_t kMostSubdirectories = 900'000;  // the master's limit is near
// A queue full of such moves fits the room that the master keeps below a quota.
constexpr uint64_t kMostMovedBytes = uint64_t{256} << 10;
constexpr size_t kMostRequestsOfChange = 4;
constexpr uint32_t kPlainRights = 0777;

bool IsOrdinaryName(const std::string& name) {
  return CheckName(name).ok() && !name.empty() && name != "." && name != ".." &&
         !name.starts_with(".snapshots") &&
         name.find_first_of(std::string_view("/\0", 2)) == std::string::npos;
}

TimeSpec JustAfter(TimeSpec time) {
  return time.nanos == 999'999'999 ? TimeSpec{time.seconds + 1, 0} : TimeSpec{time.seconds, time.nanos + 1};
}

void Stamp(Attributes& attr, TimeSpec time) { attr.ctime = std::max(time, JustAfter(attr.ctime)); }

void MarkQueued(proto::Request& request, const Caller& caller, std::initializer_list<InodeId> directories,
                TimeSpec time) {
  *request.mutable_credentials() = ToProto(caller);
  request.mutable_credentials()->set_groups_known(true);
  for (const InodeId directory : directories) request.mutable_queued()->add_directories(directory.value());
  *request.mutable_queued()->mutable_time() = ToProto(time);
}

proto::Request MakingRequest(InodeId parent, const std::string& name, const LocalChanges::NewInode& wanted) {
  proto::Request request;
  const auto place = [&](auto* op) {
    op->set_parent(parent.value());
    op->set_name(name);
    return op;
  };
  if (wanted.type == FileType::kSymlink) {
    place(request.mutable_symlink())->set_target(wanted.target);
  } else if (wanted.type == FileType::kDirectory) {
    place(request.mutable_mkdir())->set_mode(wanted.mode);
  } else {
    place(request.mutable_create())->set_mode(wanted.mode);
    request.mutable_create()->set_exclusive(true);
    request.mutable_create()->set_want_write(true);
  }
  return request;
}

Attributes NewAttributes(const Caller& caller, const Attributes& parent, const LocalChanges::NewInode& wanted,
                         TimeSpec now) {
  const bool directory = wanted.type == FileType::kDirectory;
  const bool inherits = (parent.mode & S_ISGID) != 0;
  uint32_t mode =
      wanted.type == FileType::kSymlink ? kPlainRights : wanted.mode & ~(caller.umask & kPlainRights);
  if (directory) mode = (mode & (kPlainRights | S_ISVTX)) | (inherits ? S_ISGID : 0);
  return {.type = wanted.type,
          .mode = mode & 07777,
          .nlink = directory ? 2U : 1U,
          .uid = caller.uid,
          .gid = inherits ? parent.gid : caller.gid,
          .size = wanted.target.size(),
          .atime = now,
          .mtime = now,
          .ctime = now,
          .btime = now,
          .generation = 1,
          .volume = parent.volume};
}

// The master's answer to the owner's rights. Empty if it depends on groups or on grants.
std::optional<Status> MaySetAttributes(const Caller& caller, const Attributes& attr,
                                       const SetAttributes& change) {
  const uint32_t capabilities = CapabilitiesOf(caller);
  const bool owner = caller.uid == attr.uid;
  const bool owns_after = caller.uid == change.uid.value_or(attr.uid) || (capabilities & kCapFowner) != 0;
  if (!caller.grants.empty() || change.size || change.kill_priv) return std::nullopt;
  if ((change.uid || change.gid) && (capabilities & kCapChown) == 0) {
    if (!owner || change.uid.value_or(attr.uid) != attr.uid)
      return Status(StatusCode::kNotPermitted, "only root gives a file to another owner");
    if (change.gid.value_or(attr.gid) != attr.gid && *change.gid != caller.gid) return std::nullopt;
  }
  if (!owns_after && (change.mode || change.atime || change.mtime))
    return Status(StatusCode::kNotPermitted, "only the owner changes the mode and times");
  if (!owns_after && (change.atime_now || change.mtime_now)) return std::nullopt;
  if (std::max(change.atime.value_or(TimeSpec{}).nanos, change.mtime.value_or(TimeSpec{}).nanos) >
      999'999'999)
    return std::nullopt;
  const uint32_t set_id = change.mode.value_or(0) & (S_ISUID | S_ISGID);
  const bool keeps_set_id = attr.type == FileType::kDirectory &&
                            (caller.gid == change.gid.value_or(attr.gid) || (capabilities & kCapFsetid) != 0);
  if ((set_id != 0 && !keeps_set_id) || (change.mode && attr.type == FileType::kSymlink)) return std::nullopt;
  return Status::Ok();
}

proto::Request AttributesRequest(InodeId inode, const SetAttributes& change) {
  proto::Request request;
  proto::SetAttrOp* op = request.mutable_set_attr();
  op->set_inode(inode.value());
  if (change.mode) op->set_mode(*change.mode);
  if (change.uid) op->set_uid(*change.uid);
  if (change.gid) op->set_gid(*change.gid);
  if (change.atime) *op->mutable_atime() = ToProto(*change.atime);
  if (change.mtime) *op->mutable_mtime() = ToProto(*change.mtime);
  return request;
}

}  // namespace

LocalChanges::Bypass::Bypass(LocalChanges& changes, std::vector<InodeId> inodes)
    : changes_(changes), inodes_(std::move(inodes)) {
  const MutexLock lock(changes_.queue_.mu);
  changes_.bypassed_.insert(inodes_.begin(), inodes_.end());
}

LocalChanges::Bypass::~Bypass() {
  const MutexLock lock(changes_.queue_.mu);
  for (const InodeId inode : inodes_) changes_.bypassed_.erase(changes_.bypassed_.find(inode));
}

template <typename T>
LocalChanges::Decided<T> LocalChanges::Attempt(
    const Caller& given, const std::function<Decided<T>(const Caller&, Lack&)>& attempt) {
  constexpr int kAttempts = 7;  // one more than the kinds of things that a rename can lack
  if (!ports_.session->rights().TakesAsIs(given)) return std::nullopt;
  Caller caller = given;
  for (int i = 0; i < kAttempts; ++i) {
    Lack lack;
    {
      const MutexLock lock(queue_.mu);
      while (queue_.Full()) {
        if (Status room = queue_.AwaitRoom(); !room.ok()) return T(std::move(room));
      }
      if (Decided<T> decided = attempt(caller, lack)) return decided;
    }
    if (!Supply(caller, lack)) break;
  }
  return std::nullopt;
}

bool LocalChanges::Supply(Caller& caller, const Lack& lack) {
  if (lack.lease) return ports_.leases->Want(caller, lack.lease);
  if (lack.inodes_in) return ports_.leases->ReserveInodes(caller, lack.inodes_in);
  if (lack.name_in) {
    const Result<Entry> found = ports_.client->Lookup(caller, lack.name_in, lack.name);
    return found.ok() ? found->valid_ns > 0 : found.code() == StatusCode::kNotFound;
  }
  if (!lack.groups) return false;
  // The process may have ended by the time the master could ask for them.
  caller.groups = GroupsOf(caller);
  caller.pid = 0;
  return true;
}

std::optional<LocalChanges::Known> LocalChanges::Find(InodeId inode) {
  if (bypassed_.contains(inode)) return std::nullopt;
  const Overlay::Node* node = queue_.overlay().Find(inode);
  if (node != nullptr && node->made_by != 0) return Known{node->attr};
  const std::optional<NodeView> view = ports_.cache->Find(inode);
  if (!view || view->valid_ns == 0 || view->attr.read_only) return std::nullopt;
  Known known{node != nullptr && node->whole ? node->attr : view->attr, view->has_xattrs};
  if (node != nullptr) known.attr.nlink = node->attr.nlink;
  if (node != nullptr) known.attr.ctime = std::max(known.attr.ctime, node->attr.ctime);
  return known;
}

std::optional<LocalChanges::Directory> LocalChanges::Held(InodeId inode, Lack& lack) {
  const DirectoryLeases::Held* held = ports_.leases->Use(inode);
  const std::optional<Known> known = Find(inode);
  if (held != nullptr && known) return Directory{*known, *held};
  if (held == nullptr && known && known->attr.type == FileType::kDirectory) lack.lease = inode;
  return std::nullopt;
}

std::optional<LocalChanges::Child> LocalChanges::ChildOf(InodeId parent, const std::string& name,
                                                         Lack& lack) {
  std::optional<InodeId> child = queue_.overlay().FindName(parent, name);
  if (InodeId cached; !child && ports_.cache->FindName(parent, name, &cached) != LeaseCache::Name::kUnknown)
    child = cached;
  if (child && !*child) return Child();
  if (Child known = child ? Find(*child) : std::nullopt) return known;
  lack.name_in = parent;
  lack.name = name;
  return std::nullopt;
}

LocalChanges::Decided<Status> LocalChanges::MayChange(const Caller& caller, const Attributes& directory,
                                                      Lack& lack) const {
  const bool groups_matter = caller.uid != directory.uid && caller.gid != directory.gid &&
                             ((directory.mode >> 3 ^ directory.mode) & (kMayWrite | kMayExecute)) != 0;
  lack.groups = groups_matter && caller.pid != 0 && caller.groups.empty();
  if (lack.groups) return std::nullopt;
  switch (ports_.session->rights().Check(directory, caller, kMayWrite | kMayExecute)) {
    case Verdict::kAllowed:
      return Status::Ok();
    case Verdict::kDenied:
      return Status(StatusCode::kAccessDenied, "no permission to change the directory");
    case Verdict::kAskMaster:
      break;
  }
  return std::nullopt;
}

// With a second name it could be in another mount's queue too. Attributes may make it a queue or an object.
bool LocalChanges::SurelyRemovable(const Caller& caller, const Attributes& directory,
                                   const Known& victim) const {
  const Attributes& attr = victim.attr;
  if ((directory.mode & S_ISVTX) != 0 && caller.uid != attr.uid && caller.uid != directory.uid) return false;
  if (victim.has_xattrs || attr.volume != directory.volume) return false;
  return attr.type == FileType::kDirectory || attr.nlink == 1;
}

// A delete that waits for its tombstones would hold up the queue, and everybody who waits for that.
bool LocalChanges::DoubtsQuorum(const Attributes& victim) const {
  if (victim.type != FileType::kRegular) return false;
  if (ports_.session->Away()) return true;
  if (ports_.servers == nullptr || !ports_.servers->AnyDown()) return false;
  const std::vector<ChunkPlace> layout =
      ports_.cache->Layout(victim.inode, ports_.cache->Lease(victim.inode).number);
  if (layout.size() != 1 || victim.size > victim.chunk_bytes) return true;
  const auto is_up = [this](ServerId id) {
    return ports_.servers->Find(id).value_or(ServerEntry{.alive = false}).alive;
  };
  return std::cmp_less(std::ranges::count_if(layout[0].config.members, is_up), layout[0].config.write_quorum);
}

TimeSpec LocalChanges::Touch(Attributes& attr) const {
  Stamp(attr, WallTime(*ports_.session->master_clock()));
  return attr.ctime;
}

Entry LocalChanges::EntryOf(const Overlay::Node& node) {
  Entry entry{.attr = node.attr};
  if (const std::optional<NodeView> view = ports_.cache->Peek(node.attr.inode)) {
    entry.valid_ns = view->valid_ns;
  } else if (node.made_by != 0) {
    entry.valid_ns = std::max<int64_t>(0, ports_.session->ValidUntilNanos() - ports_.clock->NowNanos());
  }
  return entry;
}

int64_t LocalChanges::ExposeNames(const Overlay::Node& directory) {
  const InodeId inode = directory.attr.inode;
  // The reply to the mkdir notes what was exposed before.
  return ports_.cache->Lease(inode).kind == LeaseKind::kNone ? EntryOf(directory).valid_ns
                                                             : ports_.cache->ExposeAbsence(inode);
}

QueuedChange& LocalChanges::Add(const Caller& caller, proto::Request request,
                                std::initializer_list<InodeId> directories, TimeSpec time) {
  MarkQueued(request, caller, directories, time);
  QueuedChange& change = queue_.Add(caller);
  change.requests.push_back(std::move(request));
  return change;
}

void LocalChanges::ChangeEntry(QueuedChange& change, const Attributes& directory, const std::string& name,
                               const Child& before, const Attributes* after, TimeSpec time) {
  const bool again = std::ranges::count(change.inodes, directory.inode) != 0;
  Overlay::Node& node = queue_.overlay().Change(change, directory);
  Overlay::SetName(change, node, name, after != nullptr ? after->inode : InodeId());
  node.attr.size += (after != nullptr ? 1 : 0) - (before ? 1 : 0);
  if (before && before->attr.type == FileType::kDirectory) --node.attr.nlink;
  if (after != nullptr && after->type == FileType::kDirectory) ++node.attr.nlink;
  node.attr.mtime = time;
  if (!again) Stamp(node.attr, time);
}

void LocalChanges::DropName(QueuedChange& change, const Attributes& victim, TimeSpec time) {
  Overlay::Node& node = queue_.overlay().Change(change, victim);
  node.attr.nlink = 0;
  Stamp(node.attr, time);
  if (victim.type == FileType::kRegular) change.removed = victim.inode;
}

std::optional<std::string> LocalChanges::TargetOf(const Attributes& victim) {
  if (victim.type != FileType::kSymlink) return std::string();
  const Overlay::Node* node = queue_.overlay().Find(victim.inode);
  return node != nullptr && node->made_by != 0 ? node->target : ports_.cache->SymlinkTarget(victim.inode);
}

void LocalChanges::KeepRemoved(const Attributes& victim, const std::string& target) {
  // With what was written here and is not committed yet.
  const Attributes written = ports_.attributes->EntryOf(victim.inode, nullptr).attr;
  ports_.removed->Add(written.inode == victim.inode && written.size > victim.size ? written : victim, target);
}

LocalChanges::Decided<Result<Created>> LocalChanges::Make(const Caller& given, InodeId parent,
                                                          const std::string& name, const NewInode& wanted) {
  const OpenFlags& flags = wanted.flags;
  const bool regular = wanted.type == FileType::kRegular;
  if (!IsOrdinaryName(name) || (regular && (!flags.write || flags.append || flags.direct || flags.sync)) ||
      (regular && (wanted.mode & (S_ISUID | S_ISGID)) != 0))
    return std::nullopt;
  using Answer = Decided<Result<Created>>;
  return Attempt<Result<Created>>(
      given, [&](const Caller& caller, Lack& lack) CAIRN_REQUIRES(queue_.mu) -> Answer {
        const std::optional<Directory> directory = Held(parent, lack);
        // Its attributes may be a default ACL.
        if (!directory || directory->held.removals_only || directory->has_xattrs ||
            directory->attr.nlink > kMostSubdirectories)
          return std::nullopt;
        const Decided<Status> allowed = MayChange(caller, directory->attr, lack);
        const std::optional<Child> present = allowed ? ChildOf(parent, name, lack) : std::nullopt;
        if (!present || (*present && !(wanted.exclusive && allowed->ok()))) return std::nullopt;
        if (*present) return Status(StatusCode::kAlreadyExists, "'" + name + "' exists already");
        if (!allowed->ok()) return *allowed;
        if (!ports_.leases->HasInodes()) {
          lack.inodes_in = parent;
          return std::nullopt;
        }
        const TimeSpec now = WallTime(*ports_.session->master_clock());
        Attributes attr = NewAttributes(caller, directory->attr, wanted, now);
        attr.inode = ports_.leases->TakeInode();
        if (regular) attr.chunk_bytes = directory->held.chunk_bytes;
        QueuedChange& change = Add(caller, MakingRequest(parent, name, wanted), {parent}, now);
        change.requests.front().mutable_queued()->set_new_inode(attr.inode.value());
        ChangeEntry(change, directory->attr, name, std::nullopt, &attr, now);
        Overlay::Node& node = queue_.overlay().Change(change, attr);
        node.whole = true;
        node.made_by = change.number;
        node.parent = parent;
        node.target = wanted.target;
        if (wanted.type == FileType::kDirectory) ports_.leases->AddNew(attr.inode, directory->held);
        Created created{.entry = EntryOf(node)};
        created.entry.entry_valid_ns = ExposeNames(*queue_.overlay().Find(parent));
        if (!regular) return created;
        created.handle = ports_.handles->Reserve();
        node.file = change.file =
            std::make_shared<QueuedFile>(QueuedFile{attr.inode, created.handle, caller, flags});
        queue_.AddFile(change.file);
        return created;
      });
}

LocalChanges::Decided<Status> LocalChanges::Remove(const Caller& given, InodeId parent,
                                                   const std::string& name, Removal kind) {
  if (!IsOrdinaryName(name)) return std::nullopt;
  std::optional<Attributes> victim;
  std::string target;
  Decided<Status> decided = Attempt<Status>(
      given, [&](const Caller& caller, Lack& lack) CAIRN_REQUIRES(queue_.mu) -> Decided<Status> {
        const std::optional<Directory> directory = Held(parent, lack);
        Decided<Status> allowed = directory ? MayChange(caller, directory->attr, lack) : std::nullopt;
        const std::optional<Child> present = allowed ? ChildOf(parent, name, lack) : std::nullopt;
        if (!present || (!*present && !allowed->ok())) return std::nullopt;
        if (!*present) return Status(StatusCode::kNotFound, "no entry '" + name + "'");
        if (!allowed->ok()) return allowed;
        const Attributes& attr = (*present)->attr;
        const bool is_directory = attr.type == FileType::kDirectory;
        if (is_directory != (kind == Removal::kDirectory) ||
            !SurelyRemovable(caller, directory->attr, **present) || DoubtsQuorum(attr) ||
            (is_directory && !Held(attr.inode, lack)))
          return std::nullopt;
        if (is_directory && attr.size != 0)
          return Status(StatusCode::kNotEmpty, "'" + name + "' is not empty");
        target = TargetOf(attr).value_or("");
        proto::Request request;
        if (is_directory) {
          request.mutable_rmdir()->set_parent(parent.value());
          request.mutable_rmdir()->set_name(name);
          ports_.leases->Forget(attr.inode);
        } else {
          request.mutable_unlink()->set_parent(parent.value());
          request.mutable_unlink()->set_name(name);
          request.mutable_unlink()->set_checked_inode(attr.inode.value());
        }
        const TimeSpec now = WallTime(*ports_.session->master_clock());
        QueuedChange& change =
            Add(caller, std::move(request), {parent, is_directory ? attr.inode : parent}, now);
        change.order = QueuedChange::Order::kAfterCloses;
        ChangeEntry(change, directory->attr, name, *present, nullptr, now);
        DropName(change, attr, now);
        victim = attr;
        return Status::Ok();
      });
  if (victim) KeepRemoved(*victim, target);
  return decided;
}

LocalChanges::Decided<Status> LocalChanges::Rename(const Caller& given, InodeId parent,
                                                   const std::string& name, InodeId new_parent,
                                                   const std::string& new_name, uint32_t flags) {
  if (!IsOrdinaryName(name) || !IsOrdinaryName(new_name) || (flags & ~RENAME_NOREPLACE) != 0)
    return std::nullopt;
  std::optional<Attributes> victim;
  std::string target;
  Decided<Status> decided = Attempt<Status>(
      given, [&](const Caller& caller, Lack& lack) CAIRN_REQUIRES(queue_.mu) -> Decided<Status> {
        const std::optional<Directory> from = Held(parent, lack);
        const std::optional<Directory> to = from ? Held(new_parent, lack) : std::nullopt;
        if (!to) return std::nullopt;
        for (const Attributes* directory : {&from->attr, &to->attr}) {
          if (Decided<Status> allowed = MayChange(caller, *directory, lack); !allowed || !allowed->ok())
            return std::nullopt;
        }
        const std::optional<Child> source = ChildOf(parent, name, lack);
        const std::optional<Child> replaced =
            source && *source ? ChildOf(new_parent, new_name, lack) : std::nullopt;
        if (!replaced) return std::nullopt;
        if (*replaced && flags != 0)
          return Status(StatusCode::kAlreadyExists, "'" + new_name + "' exists already");
        const Attributes& moved = (*source)->attr;
        // A directory may be another mount's to change, and a move may not fit a quota.
        const auto is_plain = [&](const Known& file, const Attributes& directory) {
          return file.attr.type != FileType::kDirectory && SurelyRemovable(caller, directory, file);
        };
        const bool fits = parent == new_parent ||
                          (!to->held.removals_only && moved.volume == to->attr.volume &&
                           ports_.attributes->EntryOf(moved.inode, nullptr).attr.size <= kMostMovedBytes);
        if (!is_plain(**source, from->attr) || !fits ||
            (*replaced && (!is_plain(**replaced, to->attr) || (*replaced)->attr.inode == moved.inode ||
                           DoubtsQuorum((*replaced)->attr))))
          return std::nullopt;
        proto::Request request;
        proto::RenameOp* op = request.mutable_rename();
        op->set_parent(parent.value());
        op->set_name(name);
        op->set_new_parent(new_parent.value());
        op->set_new_name(new_name);
        op->set_flags(*replaced ? 0 : RENAME_NOREPLACE);
        if (*replaced) op->set_target_checked_inode((*replaced)->attr.inode.value());
        const TimeSpec now = WallTime(*ports_.session->master_clock());
        QueuedChange& change = Add(caller, std::move(request), {parent, new_parent}, now);
        change.order = *replaced ? QueuedChange::Order::kReplaces : QueuedChange::Order::kAfterCloses;
        ChangeEntry(change, from->attr, name, *source, nullptr, now);
        ChangeEntry(change, to->attr, new_name, *replaced, &moved, now);
        Stamp(queue_.overlay().Change(change, moved).attr, now);
        // The kernel keeps the moved name for as long as it was to keep the old one.
        (void)ExposeNames(*queue_.overlay().Find(new_parent));
        if (!*replaced) return Status::Ok();
        victim = (*replaced)->attr;
        target = TargetOf(*victim).value_or("");
        DropName(change, *victim, now);
        return Status::Ok();
      });
  if (victim) KeepRemoved(*victim, target);
  return decided;
}

LocalChanges::Decided<Result<Entry>> LocalChanges::ChangeAttributes(const Caller& caller,
                                                                    const Known& present,
                                                                    const SetAttributes& asked, Lack& lack) {
  const InodeId inode = present.attr.inode;
  const bool directory = present.attr.type == FileType::kDirectory;
  Overlay::Node* node = queue_.overlay().Find(inode);
  if (present.attr.has_acl || present.attr.nlink == 0 || !queue_.sound()) return std::nullopt;
  // Other inodes get their attributes together with their names, as long as that changes no order.
  QueuedChange* making = node != nullptr && node->made_by != 0 ? queue_.Untaken(node->made_by) : nullptr;
  const bool buffered = node != nullptr && node->file && node->file->state == QueuedFile::State::kBuffered;
  if (directory ? !Held(inode, lack) : !(buffered || making != nullptr)) return std::nullopt;
  const std::optional<Status> allowed = MaySetAttributes(caller, present.attr, asked);
  if (!allowed) return std::nullopt;
  if (!allowed->ok()) return *allowed;

  Attributes attr = present.attr;
  const TimeSpec now = Touch(attr);
  SetAttributes change = asked;
  if (change.atime_now) change.atime = now;
  if (change.mtime_now) change.mtime = now;
  attr.mode = change.mode.value_or(attr.mode) & 07777;
  attr.uid = change.uid.value_or(attr.uid);
  attr.gid = change.gid.value_or(attr.gid);
  attr.atime = change.atime.value_or(attr.atime);
  attr.mtime = change.mtime.value_or(attr.mtime);
  const bool new_owner = attr.uid != present.attr.uid || attr.gid != present.attr.gid;
  const bool new_rights = new_owner || attr.mode != present.attr.mode;
  if (directory) {
    node =
        &queue_.overlay().Change(Add(caller, AttributesRequest(inode, change), {inode}, now), present.attr);
    node->new_rights |= new_rights;
  } else if (new_rights || !buffered) {
    const bool in_order =
        making != nullptr && (making->number == queue_.newest() || (buffered && !node->file->flushed));
    if (!in_order || making->requests.size() == kMostRequestsOfChange) return std::nullopt;
    if (buffered) {
      making->requests.front().mutable_create()->set_mode(attr.mode);
      making->requests.front().mutable_credentials()->clear_umask();
      change = {.uid = change.uid, .gid = change.gid};  // its times follow its bytes
    }
    if (new_owner || !buffered)
      MarkQueued(making->requests.emplace_back(AttributesRequest(inode, change)), caller, {node->parent},
                 now);
  }
  node->attr = attr;
  return EntryOf(*node);
}

LocalChanges::Decided<Result<Entry>> LocalChanges::SetAttr(const Caller& given, InodeId inode,
                                                           const SetAttributes& change) {
  return Attempt<Result<Entry>>(given, [&](const Caller& caller, Lack& lack) CAIRN_REQUIRES(queue_.mu) {
    const std::optional<Known> present = Find(inode);
    return present ? ChangeAttributes(caller, *present, change, lack) : std::nullopt;
  });
}

LocalChanges::Decided<Status> LocalChanges::SetPlainAcl(const Caller& given, InodeId inode,
                                                        std::optional<uint32_t> rights) {
  return Attempt<Status>(
      given, [&](const Caller& caller, Lack& lack) CAIRN_REQUIRES(queue_.mu) -> Decided<Status> {
        const std::optional<Known> present = Find(inode);
        if (!present || present->has_xattrs) return std::nullopt;
        const uint32_t mode = present->attr.mode;
        const auto changed = ChangeAttributes(
            caller, *present, {.mode = rights ? (mode & ~kPlainRights) | *rights : mode}, lack);
        return changed ? Decided<Status>(changed->status()) : std::nullopt;
      });
}

}  // namespace cairn::client
// NOLINTEND(clang-diagnostic-thread-safety-precise)
