// Builds and sends commits: the size, times, seals and held attributes of a written file.
//
//   std::vector items{commits.Take(file)};
//   commits.Send(items);
//   if (!items[0].result.ok()) commits.Restore(items[0]);
//
// Thread-safety: any thread; from Take to the reply the caller holds the file's order_mu or has closed its
// gate, so that commits stay in order.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "client/files/shutdown_state.h"
#include "client/files/written_file_set.h"
#include "client/session/session.h"

namespace cairn::client {

struct CommitItem {
  FilePtr file;
  HeldLease lease;
  PendingCommit commit;
  LeaseKind keep = LeaseKind::kWrite;
  bool still_open = false;
  Status result;
};

class CommitSender {
 public:
  CommitSender(Session* session, LeaseCache* cache, ShutdownState* shutdown, WrittenFileSet* written,
               OpenFileTable* files, int64_t request_timeout_ms);

  // Takes everything that is pending for the file; nothing without a write lease.
  CommitItem Take(const FilePtr& file);
  // The last commit of a lease, behind the closed gate. `sealed` is the outcome of FileData::FlushAndSeal;
  // after a failure not even a read lease is kept.
  void TakeLast(Result<PendingCommit> sealed, CommitItem* item);
  // Puts back what the master did not get, unless its lease has ended.
  void Restore(CommitItem& item);
  // Sends the commits in one request; sets each item's result.
  void Send(std::vector<CommitItem>& items);
  // The same for work that is repeated later: gives up early, so that the files are free again.
  void SendInBackground(std::vector<CommitItem>& items);
  // As Send, and waits for the master's disk.
  void SendDurable(std::vector<CommitItem>& items);

  // Inside the gate: commits what is pending, and runs `meanwhile` while the master is at work. Takes
  // order_mu. A `timeout_ms` of 0 is the session's.
  Status Commit(const FilePtr& file, const std::function<void()>& meanwhile = [] {}, int64_t timeout_ms = 0);

  bool Connected() const { return session_->Connected(); }
  // For the session's reader: the reply to any commits, also if their sender has given up.
  void OnReply(const proto::WriteBackOp& sent, const proto::Reply& reply);

  // Commits held attributes before the master sets others. Enters the gate and takes order_mu itself.
  Status TellHeld(const FilePtr& file);
  // For close: no replica knows of growth by a hole. Close needs no master, so this gives up without an
  // error.
  void TellHole(const FilePtr& file);
  // Commits a locally widened mode before the master checks a permission on the inode.
  Status TellRights(InodeId inode);

 private:
  // Adds what FileData does not know, such as the held attributes.
  void Complete(const FilePtr& file, PendingCommit* commit) CAIRN_REQUIRES(file->mu);
  proto::Request CommitRequest(const std::vector<CommitItem>& items);
  void CommitAnswered(const Result<proto::Reply>& reply, std::vector<CommitItem>& items);

  Session* const session_;
  LeaseCache* const cache_;
  ShutdownState* const shutdown_;
  WrittenFileSet* const written_;
  OpenFileTable* const files_;
  const int64_t request_timeout_ms_;
};

}  // namespace cairn::client
