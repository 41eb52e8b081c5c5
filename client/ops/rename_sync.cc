#include "client/ops/rename_sync.h"

#include <chrono>
#include <utility>

#include "client/client.h"
#include "client/interrupt.h"
#include "common/escape.h"
#include "common/log.h"

namespace cairn::client {
namespace {

// A rename needs no chunkserver, so it must not wait for them as long as a write does.
constexpr auto kRenameSyncPatience = std::chrono::seconds(2);

Status SyncWhileAdvancing(FileData& data) {
  uint64_t progress = ThreadProgress();
  Deadline deadline = std::chrono::steady_clock::now() + kRenameSyncPatience;
  bool stalled = false;
  const InterruptScope scope([&] {
    const Deadline now = std::chrono::steady_clock::now();
    if (std::exchange(progress, ThreadProgress()) != ThreadProgress()) deadline = now + kRenameSyncPatience;
    return stalled |= now >= deadline;
  });
  Status status = data.FlushDurable();
  if (status.code() != StatusCode::kInterrupted || !stalled) return status;
  return {StatusCode::kTimeout, "its chunkservers made no progress for 2 s; see `cairn status`"};
}

bool HoldsAttributes(OpenFile& file) {
  const MutexLock lock(file.mu);
  return file.held.has_value();
}

}  // namespace

Status RenameSync::SyncSource(const Caller& caller, InodeId parent, const std::string& name) {
  if (!ports_.enabled) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const Entry source, ports_.lookups->Lookup(caller, parent, name));
  if (source.attr.type != FileType::kRegular) return Status::Ok();
  const FilePtr file = ports_.files->Open(source.attr.inode, source.attr.chunk_bytes);
  Operation op{file, caller, {.kind = LeaseKind::kRead}};
  Status status = ports_.runner->Run(op, [&] {
    return op.lease.kind == LeaseKind::kWrite ? SyncWritten(file) : SyncWhileAdvancing(*file->data);
  });
  (void)ports_.holds->ReleaseFile(file);  // what it could not tell the master, it repeats later
  const MutexLock lock(file->mu);
  CountFailures(*file);  // a loss is found only once, and belongs to the file's next fsync
  return status;
}

// Recovery finds the size in the chunks, but not a hole at the end, nor the mode that `sed -i` has just set.
Status RenameSync::SyncWritten(const FilePtr& file) {
  Status synced;
  const auto sync = [&] { synced = SyncWhileAdvancing(*file->data); };
  Status told;
  if (HoldsAttributes(*file)) {
    told = ports_.commits->Commit(file, sync);
  } else {
    sync();
  }
  CAIRN_RETURN_IF_ERROR(synced);
  if (!told.ok() || file->data->CommitIsRecoverable(/*times_too=*/false)) return told;
  return ports_.commits->Commit(file);
}

void RenameSync::CountUnsynced(const std::string& name, const Status& why) {
  ++unsynced_;
  CAIRN_LOG(Warning, "'{}' was replaced by a file that could not be synced first: {}", EscapeLine(name),
            why.message());
}

}  // namespace cairn::client
