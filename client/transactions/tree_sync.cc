#include "client/transactions/tree_sync.h"

#include <functional>
#include <vector>

namespace cairn::client {
namespace {

// Beyond so many entries, syncing whole disks is faster than syncing each file.
constexpr size_t kEntriesSyncedSingly = 256;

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
  bool tried_disks = false;
  bool unreadable = false;
  for (size_t done = 0; !pending.empty(); ++done) {
    if (!tried_disks && done + pending.size() > kEntriesSyncedSingly) {
      tried_disks = true;
      // With a server missing, only a file's own sync counts its write quorum.
      if (!client.Stats().servers_down.empty()) continue;
      const Status all = client.SyncEverything();
      if (all.code() != StatusCode::kTimeout && all.code() != StatusCode::kUnavailable)
        return judge(top->attr.inode, all);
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
