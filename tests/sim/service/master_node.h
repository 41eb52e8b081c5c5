// The production master (master/leader/leader.h with its state machine, leases, repair, deletes and log tail) as a
// simulated process: a clock of its own, connections, and a disk whose log forgets what was not synced.
//
// A crash of the process keeps what was committed; a loss of power keeps what was synced, and some of what followed.
//
// Thread-safety: none.
#pragma once

#include <memory>
#include <vector>

#include "master/store/memory_store.h"
#include "tests/sim/os/node_clock.h"
#include "tests/sim/service/masters.h"

namespace cairn::sim::service {

// MemoryStore with a disk below: commits are in memory until they are synced.
class ForgetfulStore final : public master::MetaStore {
 public:
  explicit ForgetfulStore(Uuid cluster)
      : live_(master::NewMemoryStore(cluster)), disk_(master::NewMemoryStore(cluster)) {}

  std::unique_ptr<master::MetaReader> Latest() const override { return live_->Latest(); }
  std::unique_ptr<master::MetaReader> Snapshot() const override { return live_->Snapshot(); }
  Status Commit(master::MetaTxn* txn) override;
  Status SyncLog() override;
  Status Checkpoint(const std::string& directory) override { return live_->Checkpoint(directory); }
  Uuid cluster() const override { return live_->cluster(); }
  uint64_t used_bytes() const override { return live_->used_bytes(); }
  uint64_t free_bytes() const override { return full_ ? 0 : live_->free_bytes(); }

  // Commits so far; Sync(that) writes no later ones.
  size_t committed() const { return synced_ + unsynced_.size(); }
  void Sync(size_t commits);
  // Keeps what was synced and the next `more` commits.
  void LosePower(size_t more);
  // From now on it has what `other` has on disk.
  void CopyDiskOf(const ForgetfulStore& other) { Install(other.disk()); }
  // Replaces everything, durably.
  void Install(const master::MetaStore& contents);
  const master::MetaStore& disk() const { return *disk_; }
  static std::unique_ptr<master::MetaStore> CopyOf(const master::MetaStore& store, bool (*omit)(master::Family, std::string_view) = nullptr);
  // SyncLog calls `wait` to let time pass. It returns false if the process died meanwhile.
  void SetSyncWait(std::function<bool()> wait) { sync_wait_ = std::move(wait); }
  // A full disk refuses commits.
  void SetFull(bool full) { full_ = full; }
  bool full() const { return full_; }
  size_t unsynced() const { return unsynced_.size(); }

 private:
  struct Change {
    master::Family family;
    std::string key;
    std::optional<std::string> value;
  };
  static void Write(const std::vector<Change>& changes, master::MetaStore* store);

  std::unique_ptr<master::MetaStore> live_;
  std::unique_ptr<master::MetaStore> disk_;
  std::deque<std::vector<Change>> unsynced_;
  size_t synced_ = 0;
  std::function<bool()> sync_wait_;
  bool full_ = false;
};

class MasterNode final : public Masters {
 public:
  static constexpr int64_t kLongestWriteMs = 42;  // of the store, until the core has heard of its end

  MasterNode(World* world, const Clock* clock, master::CoreOptions options);

  // Does nothing while it runs.
  void Boot();
  void CrashProcess();
  // True: the end of the log went with it.
  bool LosePower();
  void Restore(master::MetaStore* store) override;
  const master::MetaStore& disk() const { return store_.disk(); }
  void SyncDisk() { store_.Sync(store_.committed()); }
  // The disk takes until then for a sync.
  void StallDisk(int64_t until) override { stalled_until_ = until; }
  NodeId node() const override { return kMaster; }
  // While this one is down. Returns the log index of the copy.
  uint64_t CopyDiskOf(const MasterNode& other);
  // Another master answers at this one's address while it is down; null: none does.
  void SetStandIn(MasterNode* other) { stand_in_ = other; }
  std::vector<NodeId> nodes() const override { return {kMaster}; }
  proto::MasterProbe Probe(NodeId) override;
  std::optional<MasterTerm> TermAt(NodeId) override { return up() || stand_in_ != nullptr ? std::optional(MasterTerm()) : std::nullopt; }
  // What arrives; null while the process is down.
  void Push(const MasterTerm& term, master::Event event) override;
  // Runs `call` in the next round of whichever master answers at this address.
  void Post(std::function<void(master::TestMaster&)> call) override;
  master::TestMaster* core() override { return core_.get(); }
  const master::CoreOptions& options() const { return options_; }

 private:
  void Round();
  void TickForever(uint64_t incarnation);
  void StartSync();
  std::function<void()> StartWrite(std::function<void()> write);

  World& world_;
  const Clock* const clock_;
  const master::CoreOptions options_;
  ForgetfulStore store_;
  std::unique_ptr<master::TestMaster> core_;
  MasterNode* stand_in_ = nullptr;
  bool round_due_ = false;
  uint64_t boot_ = 1;  // of the machine
  bool syncing_ = false;
  bool sync_again_ = false;
  int64_t stalled_until_ = 0;
};

}  // namespace cairn::sim::service
