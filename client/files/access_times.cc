#include "client/files/access_times.h"

#include <utility>

#include "client/session/convert.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

constexpr size_t kFilesPerRequest = 2'048;
// After which a file that is read all the time is looked at again: its last access may be a day ago by then.
constexpr int64_t kLookAgainNanos = 3'600 * kNanosPerSecond;

}  // namespace

AccessTimeTracker::AccessTimeTracker(Session* session, LeaseCache* cache, KernelInvalidator* kernel,
                                     const Clock* clock, AccessTimes mode)
    : session_(session), cache_(cache), kernel_(kernel), clock_(clock), mode_(mode) {}

bool AccessTimeTracker::NoteFileAccess(OpenFile& file) {
  TimeSpec written;
  {
    MutexLock lock(file.mu);
    if (file.lease.writing()) written = file.data->Mtime();
    if (file.ignored_mtime == written) written = {};
  }
  return cache_->NoteAccess(file.inode, WallTime(*clock_), written, mode_);
}

void AccessTimeTracker::NoteRead(const OpenHandle& handle, bool no_atime) {
  if (mode_ == AccessTimes::kNever || no_atime) return;
  OpenFile& file = *handle.file;
  const int64_t now_ns = clock_->NowNanos();
  if (now_ns < file.access_noted_until_ns.load(std::memory_order_relaxed)) return;
  // Before the look: a change after it is seen by the next read.
  if (mode_ == AccessTimes::kRelative) {
    file.access_noted_until_ns.store(now_ns + kLookAgainNanos, std::memory_order_relaxed);
  }
  NoteFileAccess(file);
}

void AccessTimeTracker::NoteOpened(const OpenHandle& handle) {
  // The kernel answers reads from pages that it has, and tells nobody. Whoever opens a file for reading alone, whose pages may be
  // there, is taken for a reader.
  if (mode_ == AccessTimes::kNever || handle.flags.no_atime) return;
  if (!handle.flags.read || handle.flags.write || !handle.may_keep_cache) return;
  if (!cache_->MayHavePages(handle.file->inode) || !NoteFileAccess(*handle.file)) return;
  kernel_->InvalidateAttributes(handle.file->inode);
}

void AccessTimeTracker::NoteAccess(InodeId inode) {
  cache_->NoteAccess(inode, WallTime(*clock_), {}, mode_);
}

void AccessTimeTracker::PostAccess(InodeId inode, const std::optional<TimeSpec>& time) {
  if (!time) return;
  proto::Request request;
  request.mutable_credentials()->set_groups_known(true);
  proto::AccessTime* file = request.mutable_accessed()->add_files();
  file->set_inode(inode.value());
  *file->mutable_atime() = ToProto(*time);
  session_->Post(std::move(request), /*elsewhere=*/false);
}

void AccessTimeTracker::PostAccessTimes() {
  // Without leases the master may have let others change what was read here.
  while (session_->LeasesValid()) {
    const auto taken = cache_->TakeAccessed(kFilesPerRequest);
    if (taken.empty()) return;
    proto::Request request;
    request.mutable_credentials()->set_groups_known(true);
    for (const auto& [inode, time] : taken) {
      proto::AccessTime* file = request.mutable_accessed()->add_files();
      file->set_inode(inode.value());
      *file->mutable_atime() = ToProto(time);
    }
    session_->Post(std::move(request), /*elsewhere=*/false);
  }
}

Exposure AccessTimeTracker::DropLease(InodeId inode, uint64_t number) {
  const Exposure exposure = cache_->Remove(inode, number);
  PostAccess(inode, exposure.accessed);
  return exposure;
}

}  // namespace cairn::client
