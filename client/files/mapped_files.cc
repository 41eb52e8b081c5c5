#include "client/files/mapped_files.h"

#include "client/interrupt.h"

namespace cairn::client {
namespace {

// After a recall, a request for the lease, or the beginning of a handover.
constexpr int64_t kMappedQuietNanos = 10 * kNanosPerSecond;

}  // namespace

bool MappedFiles::Defer(Handle number, Mapping mapping) {
  const HandlePtr handle = deps_.handles->Find(number);
  if (!handle || !handle->flags.write) return false;
  OpenFile& file = *handle->file;
  const int64_t now = deps_.clock->NowNanos();
  {
    // Under the lock, so that a recall either is seen here or finds the deferral.
    const MutexLock lock(file.mu);
    if (now < paused_until_ns_ || (mapping == Mapping::kNotSought && !file.mapped.pending())) return false;
    const std::optional<NodeView> view = deps_.cache->Find(file.inode);
    if (view && view->lease == file.lease.held() && file.mapped.Defer(*view, deps_.rules)) return true;
    if (mapping == Mapping::kNotSought || now - file.contested_ns < kMappedQuietNanos) return false;
    file.contested_ns = now;
  }
  deps_.workers->Run([this, file = handle->file, caller = handle->caller] {
    const InterruptScope scope([this] { return deps_.shutdown->stopping(); });
    (void)deps_.gate->Enter(file, {.kind = LeaseKind::kWrite}, caller);  // otherwise pages go as before
  });
  return false;
}

void MappedFiles::WriteBackAll() {
  paused_until_ns_ = deps_.clock->NowNanos() + kMappedQuietNanos;
  for (const FilePtr& file : deps_.files->All()) deps_.kernel->WriteBackMapped(file, [] {});
}

}  // namespace cairn::client
