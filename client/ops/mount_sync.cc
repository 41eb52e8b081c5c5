#include "client/ops/mount_sync.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <set>
#include <string>
#include <thread>
#include <utility>

#include "client/client.h"
#include "common/log.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr size_t kFlushThreads = 8;
constexpr auto kLook = milliseconds(50);
constexpr size_t kFilesNamed = 20;
constexpr int64_t kReasonMs = 500;  // an error of the last write says who did not confirm: it comes first
constexpr int64_t kDisksMs = 120'000;  // for all that a machine may have in its memory

}  // namespace

MountSync::MountSync(ShutdownState* shutdown, MasterCalls* master, WrittenFileSet* written,
                     AccessTimeTracker* access_times, WriteBack* write_back, const DataCounters* counters,
                     int64_t write_timeout_ms, SyncServersFn sync_servers, UnsyncedWrites* unsynced)
    : shutdown_(shutdown),
      master_(master),
      written_(written),
      access_times_(access_times),
      write_back_(write_back),
      counters_(counters),
      write_timeout_ms_(write_timeout_ms),
      sync_servers_(std::move(sync_servers)),
      unsynced_(unsynced) {}

// The results are in the order of the files.
void MountSync::FlushWritten(const std::vector<FilePtr>& files, std::vector<Status>* results) {
  results->assign(files.size(), Status::Ok());
  std::atomic<size_t> next{0};
  std::atomic<size_t> done{0};
  std::atomic<bool> any_failed{false};
  const auto flush = [&] {
    const InterruptScope scope([this] { return shutdown_->GaveUp(); });
    for (size_t i = next++; i < files.size(); i = next++) {
      const auto began = steady_clock::now();
      auto use = EnterIfWriting(files[i], steady_clock::time_point::max());
      if (!use.ok()) {
        (*results)[i] = use.status();
      } else if (*use) {
        (*results)[i] = files[i]->data->FlushDurable();
      }
      if (!(*results)[i].ok()) any_failed = true;
      // A file with nothing to sync says nothing about the servers, and would give the next ones the full wait again.
      const bool worked = !any_failed || steady_clock::now() - began > milliseconds(1);
      if ((*results)[i].ok() && worked && !shutdown_->GaveUp()) shutdown_->NoteProgress();
      ++done;
    }
  };
  std::vector<std::thread> threads;
  for (size_t i = 0; i < std::min(files.size(), kFlushThreads); ++i) threads.emplace_back(flush);
  // A large file makes progress before it is done.
  uint64_t least = UINT64_MAX;
  while (done < files.size() && !shutdown_->GaveUp()) {
    std::this_thread::sleep_for(kLook);
    uint64_t dirty = 0;
    for (const FilePtr& file : files) dirty += file->data->DirtyBytes();
    if (dirty < least && least != UINT64_MAX) shutdown_->NoteProgress();
    least = std::min(least, dirty);
  }
  for (std::thread& thread : threads) thread.join();
}

// What was closed a while ago is sealed, and perhaps in the memory of its replicas only. Fails only if it is lost.
Status MountSync::SyncClosedFiles(const SyncFileFn& sync_file) {
  if (!sync_servers_ || (counters_ != nullptr && counters_->mutations == 0)) return Status::Ok();
  SyncedServers servers;
  if (const Status disks = sync_servers_(write_timeout_ms_, &servers); !disks.ok())
    CAIRN_LOG(Warning, "{}", disks.ToString());
  // One server's failure must not hide what the others have forgotten.
  shutdown_->LimitWaits(write_timeout_ms_);
  const InterruptScope scope([this] { return shutdown_->GaveUp(); });
  Status status = SyncFilesInDoubt(servers, sync_file);
  shutdown_->EndLimit();
  if (status.code() == StatusCode::kIoError) return status;
  if (!status.ok()) CAIRN_LOG(Warning, "{}", status.ToString());
  return Status::Ok();
}

Status MountSync::SyncAll(const SyncFileFn& sync_file) {
  shutdown_->LimitWaits(write_timeout_ms_ + kReasonMs);
  const std::vector<FilePtr> files = written_->Files();
  std::vector<Status> flushed;
  {
    // The times do not wait for the disks: a shutdown may take the chunkservers or the network away.
    const std::jthread times([this] {
      const InterruptScope scope([this] { return shutdown_->GaveUp(); });
      write_back_->CommitEverything();
    });
    FlushWritten(files, &flushed);
  }
  Status told;
  {
    const InterruptScope scope([this] { return shutdown_->GaveUp(); });
    write_back_->CommitEverything();
    access_times_->PostAccessTimes();
    told = master_->Sync();
  }
  const bool gave_up = shutdown_->EndLimit();
  Status closed = gave_up ? Status::Ok() : SyncClosedFiles(sync_file);

  Status first;
  size_t lost_files = 0;
  uint64_t lost_bytes = 0;
  for (size_t i = 0; i < files.size(); ++i) {
    if (flushed[i].ok()) continue;
    const uint64_t bytes = files[i]->data->DirtyBytes();
    if (first.ok()) first = flushed[i];
    lost_bytes += bytes;
    if (++lost_files > kFilesNamed) continue;
    CAIRN_LOG(Error, "inode {}: {} bytes written last did not reach the disks of a write quorum: {}",
              ToString(files[i]->inode), bytes, flushed[i].ToString());
  }
  if (lost_files > 0) {
    return Status(first.code(), std::to_string(lost_bytes) + " bytes of " + std::to_string(lost_files) +
                                    " files were not written back" +
                                    (gave_up ? " (given up " + std::to_string(write_timeout_ms_) +
                                                   " ms after the last progress)"
                                             : "") +
                                    ": " + first.message());
  }
  if (!closed.ok()) return closed;
  if (!told.ok()) {
    return told.WithContext(
        "all data is written back, but the master was not told of the last sizes and times; "
        "it asks the chunkservers when this session is over");
  }
  return Status::Ok();
}

// Synced disks say nothing of the writes that they had lost before.
Status MountSync::SyncFilesInDoubt(const SyncedServers& servers, const SyncFileFn& sync_file) {
  if (unsynced_ == nullptr || servers.floors.empty()) return Status::Ok();
  const Epoch highest = std::ranges::max(servers.floors);
  std::set<InodeId> inodes;
  for (const FilePtr& file : written_->Files()) {
    const HeldLease lease = Attached(*file);
    if (lease.kind == LeaseKind::kWrite && Epoch(lease.number) < highest) inodes.insert(file->inode);
  }
  for (const InodeId inode : unsynced_->InDoubt(servers.floors)) inodes.insert(inode);
  Status loss;
  for (const InodeId inode : inodes) {
    Status synced = sync_file(inode);
    if (!synced.ok() && synced.code() != StatusCode::kIoError) return loss.ok() ? synced : loss;
    if (loss.ok()) loss = synced;
    shutdown_->NoteProgress();
  }
  return loss;
}

Status MountSync::SyncEverything(const SyncFileFn& sync_file) {
  const uint64_t notes = unsynced_ == nullptr ? 0 : unsynced_->notes();
  write_back_->CommitEverything();
  const auto master = master_->BeginSync();  // its disk and those of the chunkservers are busy at the same time
  SyncedServers synced;
  Status servers = sync_servers_ ? sync_servers_(kDisksMs, &synced) : Status::Ok();
  // Callers must not take the error of one disk for a lost write: they can still sync their files singly.
  if (!servers.ok() && servers.code() != StatusCode::kInterrupted && servers.code() != StatusCode::kTimeout)
    servers = Status(StatusCode::kUnavailable, servers.message());
  const Status told = master_->EndSync(master);
  const Status first = servers.ok() ? told : servers;
  Status status = first.ok() ? SyncFilesInDoubt(synced, sync_file) : first;
  if (status.ok() && synced.all_up && unsynced_ != nullptr) unsynced_->ForgetThrough(notes);
  return status;
}

}  // namespace cairn::client
