#include "fuse/waiting/first_contact.h"

#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <chrono>

#include "client/interrupt.h"
#include "fuse/file_system.h"

namespace cairn::fuse {
namespace {

template <auto Operation, typename... Arguments>
void AfterContact(fuse_req_t req, Arguments... arguments) {
  FileSystem& fs = FileSystemOf(req);
  if (!fs.first_contact().made()) {
    const RequestScope scope(req, "Connect");
    const Status status = fs.first_contact().Await(fs.options().contact_timeout_ms);
    if (!status.ok()) return fs.ReplyError(req, "connect", kRootInode, status);
  }
  (FileSystem::Operations().*Operation)(req, arguments...);
}

template <auto... Operations>
void RequireContact(fuse_lowlevel_ops& ops) {
  ((ops.*Operations = AfterContact<Operations>), ...);
}

void GetAttrOrPlaceholder(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  // Other users wait, since the kernel would decide their access by the placeholder.
  if (FileSystemOf(req).first_contact().made() || fuse_req_ctx(req)->uid != geteuid())
    return AfterContact<&fuse_lowlevel_ops::getattr>(req, ino, file);
  struct stat root{};
  root.st_ino = ino;
  root.st_mode = S_IFDIR | S_IRWXU;
  root.st_nlink = 2;
  root.st_uid = geteuid();
  root.st_gid = getegid();
  fuse_reply_attr(req, &root, 0);
}

void StatFsOrPlaceholder(fuse_req_t req, fuse_ino_t ino) {
  if (FileSystemOf(req).first_contact().made()) return FileSystem::Operations().statfs(req, ino);
  struct statvfs empty{};
  empty.f_bsize = empty.f_frsize = 4096;
  empty.f_namemax = 255;
  fuse_reply_statfs(req, &empty);
}

}  // namespace

void FirstContact::SetMade() {
  const MutexLock lock(mu_);
  made_ = true;
  changed_.NotifyAll();
}

void FirstContact::NoteFailure(const Status& failure) {
  const MutexLock lock(mu_);
  failure_ = failure.message();
}

std::string FirstContact::State() const {
  const MutexLock lock(mu_);
  return failure_.empty() ? "connecting" : "connecting: " + failure_;
}

Status FirstContact::Await(std::optional<int64_t> timeout_ms) {
  const auto began = std::chrono::steady_clock::now();
  while (!made()) {
    client::AboutToWait(client::Awaited::kMaster);
    if (client::ThreadInterrupted())
      return {StatusCode::kInterrupted, "interrupted while waiting for the master"};
    if (timeout_ms && std::chrono::steady_clock::now() - began >= std::chrono::milliseconds(*timeout_ms))
      return {StatusCode::kUnavailable, State()};
    const MutexLock lock(mu_);
    if (!made()) changed_.WaitFor(mu_, std::chrono::milliseconds(50));
  }
  return Status::Ok();
}

const fuse_lowlevel_ops& OperationsAwaitingContact() {
  static const fuse_lowlevel_ops kOperations = [] {
    using Ops = fuse_lowlevel_ops;
    Ops ops = FileSystem::Operations();
    // Every other request needs a handle or the result of a lookup.
    RequireContact<&Ops::lookup, &Ops::setattr, &Ops::access, &Ops::opendir, &Ops::create, &Ops::mknod,
                   &Ops::mkdir, &Ops::symlink, &Ops::getxattr, &Ops::setxattr, &Ops::listxattr,
                   &Ops::removexattr>(ops);
    ops.getattr = GetAttrOrPlaceholder;
    ops.statfs = StatFsOrPlaceholder;
    return ops;
  }();
  return kOperations;
}

}  // namespace cairn::fuse
