// fsync: data on the disks of W replicas, and what the master knows of the file on the master's.
//
//   1. Written bytes go to all members, a flush right behind them (FileData::FlushDurable).
//   2. Meanwhile the master syncs the file, its write lease and its open chunks, unless its disk has them.
//   3. If there is something that recovery could not find out, one durable commit follows (SyncMasterFor).
//
// With the lease and the open chunks on its disk the master recovers the file from its replicas whoever loses
// power: they have the bytes, and the length of the last chunk is the size. So an append or a write of data
// needs no round trip to the master; size and stamps follow with the ordinary commits
// (docs/decisions/fsync-leaves-the-size-to-recovery.md). Stamps are told after they are true: recovery never
// goes below a recorded one, so one that is recorded too early could not be recovered.
//
// Thread-safety: any thread.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <utility>

#include "client/cache/lease_cache.h"
#include "client/files/client_rules.h"
#include "client/files/commit_sender.h"
#include "client/files/handle_table.h"
#include "client/files/lease_runner.h"
#include "client/files/master_calls.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "client/session/session.h"

namespace cairn::client {

class SyncOps {
 public:
  SyncOps(Session* session, LeaseCache* cache, MasterCalls* master, OpenFileTable* files,
          HandleTable* handles, CommitSender* commits, LeaseRunner* runner, ClientRules rules);

  // As in Client.
  Status Fsync(Handle number, bool data_only);
  Status FsyncInode(InodeId inode);

  // Runs a sync of the handle's file. It fails, once for each handle, if the master may have lost what the
  // data depends on.
  static Status CheckedSync(OpenHandle& handle, const std::function<Status()>& sync);
  // Fsync without the handle's pending error.
  Status SyncFile(const FilePtr& file, const Caller& caller, bool data_only);
  // One attempt at it, for a caller that is inside the gate and does not hold order_mu.
  Status SyncUnderLease(const FilePtr& file, bool data_only);
  // Remembers which files a mutation that was answered has changed. Does not block.
  void NoteChanges(const proto::Request& request, const proto::Reply& reply);
  // The master lost changes of this client, and does not say which. Both from the session's reader.
  void OnCommandsLost();

 private:
  Status SyncInode(InodeId inode);
  // The metadata half of a sync: commits pending changes, and waits for the master's disk if necessary.
  Status SyncMasterFor(const FilePtr& file, bool data_only);
  // On the disks of W replicas, as far as it is known here.
  bool DataDurable(OpenFile& file);
  // Everything that this client knows to be recorded of the file, its lease and its open chunks is on the
  // master's disk.
  bool MetadataDurable(OpenFile& file, uint64_t tenure);
  // Whether recovery could reconstruct all uncommitted changes from the replicas.
  bool CommitCanWait(OpenFile& file, bool data_only);
  void NoteSynced(OpenFile& file, uint64_t tenure);

  Session* const session_;
  LeaseCache* const cache_;
  MasterCalls* const master_;
  OpenFileTable* const files_;
  HandleTable* const handles_;
  CommitSender* const commits_;
  LeaseRunner* const runner_;
  const ClientRules rules_;

  // Tenures under which directories were synced, by inode number; no two leases have the same.
  std::array<std::atomic<uint64_t>, 16> synced_directories_{};
  // Directories whose names this client has changed, by log index, until the master's disk has that. Only the
  // session's reader uses it.
  std::deque<std::pair<uint64_t, InodeId>> unsynced_directories_;
};

}  // namespace cairn::client
