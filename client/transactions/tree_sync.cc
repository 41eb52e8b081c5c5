#include "client/transactions/tree_sync.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <functional>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "client/interrupt.h"

namespace cairn::client {
namespace {

// Beyond so many entries, syncing whole disks is faster than syncing each file.
constexpr size_t kEntriesSyncedSingly = 256;

constexpr size_t kFileSyncThreads = 16;

// The outcome of syncing all disks, or nothing if that proves nothing about a file's write quorum. It waits
// about as long as the files would take singly.
std::optional<Status> TrySyncingDisks(Client& client, size_t files) {
  using namespace std::chrono_literals;
  const auto end = std::chrono::steady_clock::now() + 2s + files * 2ms;
  Status status;
  {
    const InterruptScope patience([end] { return std::chrono::steady_clock::now() > end; });
    status = client.SyncEverything();
  }
  if (IsUnconfirmedSync(status.code()) || (status.code() == StatusCode::kInterrupted && !ThreadInterrupted()))
    return std::nullopt;
  // It passes over servers that are down.
  if (status.ok() && !client.Stats().servers_down.empty()) return std::nullopt;
  return status;
}

// Needs no right to read it: a copy may have the mode 0200.
Status SyncWrittenFile(Client& client, const Caller& caller, InodeId inode) {
  const Result<Handle> handle = client.Open(caller, inode, {.read = false, .no_atime = true});
  Status synced = handle.ok() ? client.Fsync(*handle, /*data_only=*/false) : handle.status();
  if (handle.ok()) (void)client.Close(*handle);  // nothing was written through it
  const bool gone = synced.code() == StatusCode::kNotFound || synced.code() == StatusCode::kStaleHandle;
  return gone ? Status::Ok() : synced;
}

struct UnsyncedEntry {
  InodeId inode;
  FileType type;
  uint64_t cursor = 0;  // of a directory
};

Status ListUnsynced(Client& client, const Caller& caller, const UnsyncedEntry& directory,
                    std::vector<UnsyncedEntry>* pending) {
  CAIRN_ASSIGN_OR_RETURN(const auto page, client.ReadDirectory(caller, directory.inode, directory.cursor,
                                                               kEntriesSyncedSingly, false));
  if (!page.empty()) pending->push_back({directory.inode, directory.type, page.back().cursor});
  for (const DirectoryEntry& entry : page) pending->push_back({entry.inode, entry.type});
  return Status::Ok();
}

// `judge` gets the outcome for each file, or for the whole tree, and returns the one that counts.
Status SyncEntries(Client& client, const Caller& caller, const std::string& path,
                   const std::function<Status(InodeId, const Status&)>& judge) {
  const Result<Entry> top = ResolvePath(client, caller, path, /*follow_last=*/false);
  if (!top.ok()) return IsPathError(top.code()) ? Status::Ok() : top.status();
  std::vector<UnsyncedEntry> pending{{top->attr.inode, top->attr.type}};
  size_t try_disks_at = kEntriesSyncedSingly;
  bool unreadable = false;
  for (size_t done = 0; !pending.empty(); ++done) {
    if (done + pending.size() > try_disks_at) {
      const std::optional<Status> all =
          client.Stats().servers_down.empty() ? TrySyncingDisks(client, try_disks_at) : std::nullopt;
      if (all) return judge(top->attr.inode, *all);
      try_disks_at *= 8;  // a disk may only have been slow
    }
    const UnsyncedEntry next = pending.back();
    pending.pop_back();
    Status status;
    if (next.type == FileType::kRegular) status = judge(next.inode, SyncOneFile(client, caller, next.inode));
    if (next.type == FileType::kDirectory) status = ListUnsynced(client, caller, next, &pending);
    if (!status.ok() && !IsPathError(status.code())) return status;
    unreadable |= status.code() == StatusCode::kAccessDenied;
  }
  return unreadable ? judge(top->attr.inode, client.SyncEverything()) : Status::Ok();
}

}  // namespace

Status SyncOneFile(Client& client, const Caller& caller, InodeId inode) {
  CAIRN_ASSIGN_OR_RETURN(const Handle handle, client.Open(caller, inode, {.no_atime = true}));
  Status synced = client.Fsync(handle, /*data_only=*/true);
  (void)client.Close(handle);  // nothing was written through it
  return synced;
}

Status SyncFiles(Client& client, const Caller& caller, std::span<const InodeId> files) {
  if (const std::optional<Status> all = TrySyncingDisks(client, files.size())) return *all;
  std::atomic<size_t> next = 0;
  std::atomic<bool> failed = false;
  Status failure;  // written by the thread that sets `failed`
  const auto work = [&] {
    const InterruptScope scope([&] { return failed.load(); });
    for (size_t i = next++; i < files.size() && !failed; i = next++) {
      Status synced = ThreadInterrupted() ? Status(StatusCode::kInterrupted, "interrupted while syncing")
                                          : SyncWrittenFile(client, caller, files[i]);
      if (!synced.ok() && !failed.exchange(true)) failure = std::move(synced);
    }
  };
  {
    std::vector<std::jthread> threads;
    for (size_t i = 1; i < std::min(files.size(), kFileSyncThreads); ++i) threads.emplace_back(work);
    work();
  }
  return failure.ok() ? client.FsyncInode(kRootInode) : failure;
}

bool IsUnconfirmedSync(StatusCode code) {
  return code == StatusCode::kTimeout || code == StatusCode::kUnavailable;
}

bool IsPathError(StatusCode code) {
  return code == StatusCode::kNotFound || code == StatusCode::kStaleHandle ||
         code == StatusCode::kNotDirectory || code == StatusCode::kLoop || code == StatusCode::kNameTooLong ||
         code == StatusCode::kAccessDenied;
}

Status SyncTree(Client& client, const Caller& caller, const std::string& path) {
  return SyncEntries(client, caller, path, [](InodeId, const Status& synced) { return synced; });
}

// Goes on after a loss, so that one failure stands for all of them.
Status SyncTreeToPublish(Client& client, const Caller& caller, const std::string& path) {
  Status loss;
  const Status walked = SyncEntries(client, caller, path, [&](InodeId inode, const Status& synced) {
    if (!synced.ok() && synced.code() != StatusCode::kIoError) return synced;
    const Status reported = client.ReportRollbacks(caller, inode);
    if (loss.ok()) loss = reported.code() == StatusCode::kIoError ? reported : synced;
    return reported.code() == StatusCode::kIoError ? Status::Ok() : reported;
  });
  return loss.ok() ? walked : loss;
}

}  // namespace cairn::client
