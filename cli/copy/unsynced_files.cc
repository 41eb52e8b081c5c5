#include "cli/copy/unsynced_files.h"

#include <utility>

#include "client/transactions/tree_sync.h"

namespace cairn::cli {

UnsyncedFiles::UnsyncedFiles(client::Client* client, client::Caller caller, uint64_t max_chunks)
    : client_(*client), caller_(std::move(caller)), max_chunks_(max_chunks) {}

void UnsyncedFiles::Add(InodeId file, uint64_t chunks) {
  {
    const MutexLock lock(mu_);
    files_.push_back(file);
    chunks_ += chunks;
    if (chunks_ < max_chunks_) return;
    chunks_ = 0;
  }
  SyncSoFar();
  // The client may have forgotten the first chunks of so large a file. The master has not.
  if (chunks >= max_chunks_) Note(client_.ReportRollbacks(caller_, file));
}

Status UnsyncedFiles::Sync() {
  SyncSoFar();
  const MutexLock lock(mu_);
  return std::exchange(failure_, Status::Ok());
}

void UnsyncedFiles::SyncSoFar() {
  std::vector<InodeId> files;
  {
    const MutexLock lock(mu_);
    files.swap(files_);
    chunks_ = 0;
  }
  Note(client::SyncFiles(client_, caller_, files));
}

void UnsyncedFiles::Note(const Status& status) {
  const MutexLock lock(mu_);
  if (failure_.ok()) failure_ = status;
}

}  // namespace cairn::cli
