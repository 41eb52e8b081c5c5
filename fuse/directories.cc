// opendir, readdir, readdirplus, releasedir, fsyncdir.
//
// Listing keeps no state: the kernel's offset is the cursor of the entry before (plus 2, since "." and ".."
// come first), and each request asks the client for about as many entries as fit into its buffer. Entries
// kept from one request to the next would carry attributes whose lease may be gone by then.
#include <fcntl.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <memory>
#include <vector>

#include "common/snapshot_inodes.h"
#include "fuse/file_system.h"

namespace cairn::fuse {
namespace {

constexpr off_t kAfterDot = 1;
constexpr off_t kAfterDotDot = 2;
constexpr size_t kPlainEntryBytes = 24 + 16;  // fuse_dirent and a usual name
constexpr size_t kPlusEntryBytes = 152 + 16;  // fuse_direntplus and a usual name
constexpr size_t kMaxEntries = 4096;
constexpr uint64_t kNoAccessTime = 1;  // in fuse_file_info::fh: opened with O_NOATIME

// The answer under construction.
class Listing {
 public:
  Listing(fuse_req_t req, size_t size, bool plus) : req_(req), plus_(plus), size_(size), buffer_(std::make_unique_for_overwrite<char[]>(size)) {}

  // False if it does not fit any more.
  bool Add(const char* name, const fuse_entry_param& param, off_t next) {
    char* at = buffer_.get() + used_;
    const size_t left = size_ - used_;
    const size_t need = plus_ ? fuse_add_direntry_plus(req_, at, left, name, &param, next)
                              : fuse_add_direntry(req_, at, left, name, &param.attr, next);
    if (need > left) return false;
    used_ += need;
    return true;
  }
  void Reply() { fuse_reply_buf(req_, buffer_.get(), used_); }

 private:
  fuse_req_t req_;
  const bool plus_;
  const size_t size_;
  const std::unique_ptr<char[]> buffer_;
  size_t used_ = 0;
};

// Without a node id the kernel takes just name, number and type.
fuse_entry_param NameOnly(fuse_ino_t ino, client::FileType type) {
  fuse_entry_param param{};
  param.attr.st_ino = StatInode(ino);
  param.attr.st_mode = ModeOfType(type);
  return param;
}

bool AddDots(FileSystem& fs, const client::Caller& caller, InodeId directory, off_t offset,
             Listing& listing) {
  const fuse_ino_t self = fs.ToIno(directory);
  if (offset < kAfterDot && !listing.Add(".", NameOnly(self, client::FileType::kDirectory), kAfterDot))
    return false;
  if (offset >= kAfterDotDot) return true;
  fuse_ino_t above = self;
  if (self != FUSE_ROOT_ID) {
    const auto parent = fs.client().ParentOf(caller, directory);
    if (parent.ok()) above = fs.ToIno(*parent);
  }
  return listing.Add("..", NameOnly(above, client::FileType::kDirectory), kAfterDotDot);
}

// Names alone, also for readdirplus: the kernel keeps none, so it will look each one up anyway. Ends the request.
void ReplyEntries(FileSystem& fs, const std::vector<client::DirectoryEntry>& entries, Listing& listing) {
  for (const client::DirectoryEntry& entry : entries) {
    if (!listing.Add(entry.name.c_str(), NameOnly(fs.ToIno(entry.inode), entry.type), static_cast<off_t>(entry.cursor) + kAfterDotDot)) break;
  }
  listing.Reply();
}

void ReadDirectory(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, const fuse_file_info* file, bool plus) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  const client::Caller caller = CallerOf(req);
  const InodeId directory = fs.ToInode(ino);
  Listing listing(req, size, plus);
  if (!AddDots(fs, caller, directory, offset, listing)) return ReplyEntries(fs, {}, listing);
  const uint64_t cursor = offset <= kAfterDotDot ? 0 : static_cast<uint64_t>(offset - kAfterDotDot);
  const size_t max = std::clamp<size_t>(size / (plus ? kPlusEntryBytes : kPlainEntryBytes), 4, kMaxEntries);
  const auto entries = fs.client().ReadDirectory(caller, directory, cursor, max, plus);
  if (fs.Removed(directory, entries.status())) return ReplyEntries(fs, {}, listing);
  if (!entries.ok()) return fs.ReplyError(req, "readdir", directory, entries.status());
  if ((file->fh & kNoAccessTime) == 0 && fs.options().directory_access_times) fs.client().NoteAccess(directory);
  ReplyEntries(fs, *entries, listing);
}

void OpenDir(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  // Permissions were checked by the kernel (default_permissions), and by the master when entries are read.
  file->fh = (file->flags & O_NOATIME) != 0 ? kNoAccessTime : 0;
  FileSystemOf(req).kernel_cache().users().Opened(FileSystemOf(req).ToInode(ino));
  fuse_reply_open(req, file);
}

void ReadDir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* file) {
  ReadDirectory(req, ino, size, offset, file, false);
}

void ReadDirPlus(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* file) {
  ReadDirectory(req, ino, size, offset, file, true);
}

void ReleaseDir(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  FileSystemOf(req).kernel_cache().users().Closed(FileSystemOf(req).ToInode(ino));
  fuse_reply_err(req, 0);
}

void FsyncDir(fuse_req_t req, fuse_ino_t ino, int, fuse_file_info*) {
  FileSystem& fs = FileSystemOf(req);
  const RequestScope scope(req);
  fs.ReplyStatus(req, "fsyncdir", fs.ToInode(ino), fs.client().FsyncInode(fs.ToInode(ino)));
}

}  // namespace

void AddDirectoryOperations(fuse_lowlevel_ops& ops) {
  ops.opendir = OpenDir;
  ops.readdir = ReadDir;
  ops.readdirplus = ReadDirPlus;
  ops.releasedir = ReleaseDir;
  ops.fsyncdir = FsyncDir;
}

}  // namespace cairn::fuse
