// Several Replicators over one model of etcd, in virtual time. The group plays the server's part: it steps
// them and copies a store to a master that needs one.
//
// Thread-safety: one thread.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "master/replication/log_client.h"
#include "master/replication/replicator.h"
#include "master/replication/witness.h"
#include "tests/replicated_log/model_kv.h"
#include "tests/replicated_log/model_tail.h"

namespace cairn::master {

using StoreContents = std::map<std::pair<Family, std::string>, std::string>;
StoreContents ContentsOf(const MetaReader& reader);

// A store in memory that remembers what was synced, and whose commits can fail.
struct FallibleStore final : MetaStore {
  FallibleStore(Uuid id, StoreContents contents);

  std::unique_ptr<MetaReader> Latest() const override { return memory->Latest(); }
  std::unique_ptr<MetaReader> Snapshot() const override { return memory->Snapshot(); }
  Status Commit(MetaTxn* txn) override { return commit_error.ok() ? memory->Commit(txn) : commit_error; }
  Status SyncLog() override;
  Status Checkpoint(const std::string& directory) override { return memory->Checkpoint(directory); }
  Uuid cluster() const override { return memory->cluster(); }
  uint64_t used_bytes() const override { return memory->used_bytes(); }
  uint64_t free_bytes() const override { return room_bytes; }

  std::unique_ptr<MetaStore> memory;
  StoreContents synced;
  Status commit_error;
  uint64_t room_bytes = UINT64_MAX;
};

struct DriftingClock final : Clock {
  int64_t NowNanos() const override { return real->NowNanos() / 100 * percent; }
  int64_t WallNanos() const override { return real->WallNanos(); }

  const Clock* real = nullptr;
  int64_t percent = 100;
};

struct GroupMaster {
  // Appends a batch and asks whether its reply may be sent.
  Status Put(const std::string& key, const std::string& value = "value") const;
  // The same without a heartbeat afterwards, and through the tails if they are in use.
  bool Offer(const std::string& key, const std::string& value = "value") const;
  bool Has(const std::string& key) const { return store->Latest()->Get(Family::kMeta, key).has_value(); }
  StoreContents Contents() const { return ContentsOf(*store->Latest()); }
  // Changes the store without the log.
  void Edit(const std::function<void(MetaTxn*)>& edit) const;
  bool InWindow() const { return process != nullptr && process->log().leads(); }
  bool Says(const std::string& words) const {
    return process->View().reason.find(words) != std::string::npos;
  }
  void Kill();
  void CutPower();
  void ReplaceStore(Uuid cluster, StoreContents contents);

  ReplicationOptions options;
  DriftingClock clock;
  FaultyKv link;
  std::unique_ptr<FallibleStore> store;
  ModelTail tail;
  std::unique_ptr<Witness> witness;
  std::unique_ptr<Replicator> process;
  MasterRole role = MasterRole::kJoining;
  Status exit_status;
  bool frozen = false;
  bool deaf = false;  // to pieces
  bool unfit = false;
  bool may_seed = true;
  int seeds = 0;
};

struct LogGroup : TailLinks {
  static constexpr size_t kTailBlocks = 16;

  // Starts m0, m1, ... with empty stores, and runs until m0 leads and the others follow.
  void Form(size_t count = 3);
  // The same, until the head lists them all as witnesses.
  void FormWithTails(size_t count = 3);
  bool AwaitTails();
  Status Reach(const std::string&, const std::string&) override { return Status::Ok(); }
  std::function<void()> Call(std::vector<std::string> names, const proto::TailRequest& request,
                             int64_t timeout_ns, std::function<void(const Replies&)> done) override;
  // A master with an empty store that is not started yet.
  GroupMaster& Add();
  void Start(GroupMaster& master);
  void Step(GroupMaster& master);
  void RunFor(int64_t ms);
  // False: `done` did not become true within `ms`.
  bool RunUntil(int64_t ms, const std::function<bool()>& done);
  // Runs until a master that is not frozen leads; nullptr if none does within `ms`.
  GroupMaster* AwaitLeader(int64_t ms = 10'000);
  // Appends batches of 1000 bytes through m0, one per 10 ms. False: one failed.
  bool Load(int batches);
  // Detaches a stopped master's store and closes the log, as leaving and recovery do.
  void CloseLog(GroupMaster& master);
  size_t RecordsInEtcd() const { return etcd.Read(LogKeys(options.prefix).Records(0)).size(); }
  // Whether all running masters have the same contents.
  bool StoresAreEqual() const;
  GroupMaster& operator[](size_t index) { return masters[index]; }

  ReplicationOptions options{.attempt_ns = 500 * kNanosPerMilli};  // for masters that are added later
  ManualClock clock;
  ModelKv etcd;
  std::deque<GroupMaster> masters;
  bool windows_overlapped = false;
  uint64_t last_id = 0;
};

}  // namespace cairn::master
