// lookup, forget, and everything that makes, moves or removes names.
#include <sys/stat.h>

#include <cstdio>  // RENAME_EXCHANGE

#include "fuse/file_system.h"
#include "fuse/inodes/file_handles.h"
#include "fuse/permissions/checked_client.h"

namespace cairn::fuse {
namespace {

// Replies with a name that the kernel may keep briefly (path_cache.h). False: it may not, and nothing was sent.
bool ReplyPathComponent(fuse_req_t req, InodeId parent, const client::Entry& entry, uint64_t moment, uint64_t path_moment) {
  FileSystem& fs = FileSystemOf(req);
  if (entry.attr.type != client::FileType::kDirectory) return false;
  if (std::chrono::nanoseconds(entry.entry_valid_ns) < KernelCache::kAnswerTaken) return false;
  PathCache& paths = fs.kernel_cache().paths();
  const auto grant = paths.Grant(parent, fuse_req_ctx(req)->pid, path_moment);
  if (!grant) return false;
  fuse_entry_param param = fs.TellEntry(entry, moment);
  param.entry_timeout = std::chrono::duration<double>(PathCache::kTimeout).count();
  if (fuse_reply_entry(req, &param) != 0 && fs.counts().Remove(entry.attr.inode, 1)) fs.client().Forget(entry.attr.inode);
  paths.Replied(*grant);
  return true;
}

void ReplyHandleLookup(fuse_req_t req, fuse_ino_t ino, const char* name, uint64_t moment) {
  FileSystem& fs = FileSystemOf(req);
  const InodeId inode = fs.ToInode(ino);
  // A handle from a wider mount may name this mount's root, which has another node id here.
  if (fs.ToIno(inode) == ino) {
    const auto entry = LookupByHandle(fs.client(), CallerOf(req), fs.options().root, inode, name);
    if (entry.ok()) return fs.ReplyEntry(req, *entry, moment);
    if (entry.code() != StatusCode::kStaleHandle) return fs.ReplyError(req, "open by handle", inode, entry.status());
  }
  fuse_reply_err(req, ESTALE);  // not through ReplyError: no path is walked again
}

// Gives a size probe its inode and nothing else (size_probe.h).
void ReplyToProbe(fuse_req_t req, InodeId inode) {
  FileSystem& fs = FileSystemOf(req);
  auto entry = fs.client().GetAttr(CallerOf(req), inode);
  if (!entry.ok()) return fs.ReplyError(req, "lookup", inode, entry.status());
  fs.kernel_cache().DiscardReplies(inode);
  entry->entry_valid_ns = 0;
  fs.ReplyEntry(req, *entry, FileSystem::kNotKept);
}

void Lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  if (const auto probed = fs.sizes().probe().Resolve(fuse_req_ctx(req)->pid, name)) return ReplyToProbe(req, *probed);
  const InodeId directory = fs.ToInode(parent);
  const uint64_t moment = fs.kernel_cache().Moment();
  if (IsHandleLookup(name)) return ReplyHandleLookup(req, parent, name, moment);
  fs.bound_files().NoteLookup();
  const uint64_t path_moment = fs.kernel_cache().paths().BeginLookup(fuse_req_ctx(req)->pid);
  const bool retried = fs.retried_paths().Retries(fuse_req_ctx(req)->pid);
  const auto entry = retried ? CheckedClient(fs).LookupAndHold(CallerOf(req), directory, name)
                             : CheckedClient(fs).Lookup(CallerOf(req), directory, name);
  if (entry.ok() && ReplyPathComponent(req, directory, *entry, moment, path_moment)) return;
  if (entry.ok()) return fs.ReplyEntry(req, *entry, moment);
  fs.ReplyNameError(req, "lookup", directory, entry.status());
}

void ForgetOne(FileSystem& fs, fuse_ino_t ino, uint64_t count) {
  const InodeId inode = fs.ToInode(ino);
  fs.Forget(inode, count);
}

void Forget(fuse_req_t req, fuse_ino_t ino, uint64_t count) {
  ForgetOne(FileSystemOf(req), ino, count);
  fuse_reply_none(req);
}

void ForgetMulti(fuse_req_t req, size_t count, fuse_forget_data* items) {
  for (size_t i = 0; i < count; ++i) ForgetOne(FileSystemOf(req), items[i].ino, items[i].nlookup);
  fuse_reply_none(req);
}

void Mknod(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, dev_t device) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId directory = fs.ToInode(parent);
  const uint64_t moment = fs.kernel_cache().Moment();
  const auto caller = CreatorOf(req);
  if (!caller.ok()) return fs.ReplyError(req, "mknod", directory, caller.status());
  const auto entry =
      CheckedClient(fs).Mknod(*caller, directory, name, TypeOfMode(mode), mode & 07777, device);
  if (!entry.ok()) return fs.ReplyNameError(req, "mknod", directory, entry.status());
  fs.copy_ups().NoteCreated(directory, name, entry->attr);
  fs.ReplyEntry(req, *entry, moment);
}

void Mkdir(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId directory = fs.ToInode(parent);
  const uint64_t moment = fs.kernel_cache().Moment();
  const auto caller = CreatorOf(req);
  if (!caller.ok()) return fs.ReplyError(req, "mkdir", directory, caller.status());
  const auto entry = CheckedClient(fs).Mkdir(*caller, directory, name, mode & 07777);
  if (!entry.ok()) return fs.ReplyNameError(req, "mkdir", directory, entry.status());
  fs.ReplyEntry(req, *entry, moment);
}

void Symlink(fuse_req_t req, const char* target, fuse_ino_t parent, const char* name) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId directory = fs.ToInode(parent);
  const uint64_t moment = fs.kernel_cache().Moment();
  const auto caller = CreatorOf(req);
  if (!caller.ok()) return fs.ReplyError(req, "symlink", directory, caller.status());
  const auto entry = CheckedClient(fs).Symlink(*caller, directory, name, target);
  if (!entry.ok()) return fs.ReplyNameError(req, "symlink", directory, entry.status());
  fs.ReplyEntry(req, *entry, moment);
}

void Link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent, const char* new_name) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId inode = fs.ToInode(ino);
  const uint64_t moment = fs.kernel_cache().Moment();
  const auto entry = CheckedClient(fs).Link(CallerOf(req), inode, fs.ToInode(new_parent), new_name);
  if (!entry.ok()) return fs.ReplyNameError(req, "link", inode, entry.status());
  const auto answer = fs.sizes().Impose({inode, fuse_req_ctx(req)->pid}, *entry, moment, AttributesFor(req, inode));
  fs.ReplyEntry(req, answer.entry, FileSystem::kNotKept);
}

void Unlink(fuse_req_t req, fuse_ino_t parent, const char* name) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId directory = fs.ToInode(parent);
  const client::Caller caller = CallerOf(req);
  fs.bound_files().BeforeRemoval();
  const Status status = CheckedClient(fs).Unlink(caller, directory, name);
  if (!status.ok() && !ErrorLog::IsOrdinary(status.code())) {
    // The file is whole; the reason belongs to it rather than to its directory.
    if (const auto entry = CheckedClient(fs).Lookup(caller, directory, name); entry.ok()) {
      return fs.ReplyError(req, "unlink", entry->attr.inode, status);
    }
  }
  if (!status.ok()) return fs.ReplyNameError(req, "unlink", directory, status);
  fuse_reply_err(req, 0);
}

void Rmdir(fuse_req_t req, fuse_ino_t parent, const char* name) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId directory = fs.ToInode(parent);
  const Status status = CheckedClient(fs).Rmdir(CallerOf(req), directory, name);
  if (!status.ok()) return fs.ReplyNameError(req, "rmdir", directory, status);
  fuse_reply_err(req, 0);
}

void Rename(fuse_req_t req, fuse_ino_t parent, const char* name, fuse_ino_t new_parent, const char* new_name,
            unsigned int flags) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const InodeId directory = fs.ToInode(parent);
  const InodeId new_directory = fs.ToInode(new_parent);
  if ((flags & RENAME_WHITEOUT) != 0) {  // which needs an owner
    if (const auto creator = CreatorOf(req); !creator.ok()) return fs.ReplyError(req, "rename", directory, creator.status());
  }
  fs.bound_files().BeforeRemoval();
  const Status status = CheckedClient(fs).Rename(CallerOf(req), directory, name, new_directory, new_name, flags);
  if (status.ok() && new_directory != directory) {
    fs.kernel_cache().paths().MovedFrom(directory);
    if ((flags & RENAME_EXCHANGE) != 0) fs.kernel_cache().paths().MovedFrom(new_directory);
  }
  // The kernel keeps what it knows of the old name for the new one, for as long as it was valid. Nobody would tell it of a change where no
  // lease says that names of this directory are known here.
  const auto unleased = [&](InodeId to) { return fs.client().NegativeValidNanos(to) <= 0; };
  if (status.ok() && new_directory != directory && (unleased(new_directory) || ((flags & RENAME_EXCHANGE) != 0 && unleased(directory))))
    fs.kernel_cache().InvalidateNames(new_directory);
  if (!status.ok()) return fs.ReplyNameError(req, "rename", directory, status);
  fuse_reply_err(req, 0);
}

void ReadLink(fuse_req_t req, fuse_ino_t ino) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const auto target = fs.client().ReadLink(CallerOf(req), fs.ToInode(ino));
  if (target.code() == StatusCode::kStaleHandle) {
    if (const auto held = fs.retried_paths().Target(fs.ToInode(ino))) {
      fuse_reply_readlink(req, held->c_str());
      return;
    }
  }
  if (const auto removed = fs.Removed(fs.ToInode(ino), target.status()); removed && !removed->link_target.empty()) {
    fuse_reply_readlink(req, removed->link_target.c_str());
    return;
  }
  if (!target.ok()) return fs.ReplyError(req, "readlink", fs.ToInode(ino), target.status());
  fs.counts().KeepLinkTarget(fs.ToInode(ino), *target);
  fs.client().NoteAccess(fs.ToInode(ino));
  fuse_reply_readlink(req, target->c_str());
}

}  // namespace

void AddNameOperations(fuse_lowlevel_ops& ops) {
  ops.lookup = Lookup;
  ops.forget = Forget;
  ops.forget_multi = ForgetMulti;
  ops.mknod = Mknod;
  ops.mkdir = Mkdir;
  ops.symlink = Symlink;
  ops.link = Link;
  ops.unlink = Unlink;
  ops.rmdir = Rmdir;
  ops.rename = Rename;
  ops.readlink = ReadLink;
}

}  // namespace cairn::fuse
