#include "tests/sim/service/master_node.h"

#include <utility>

#include "master/state/queries.h"
#include "master/store/meta_txn.h"

namespace cairn::sim::service {

using master::TestMaster;
using master::Family;

void ForgetfulStore::Write(const std::vector<Change>& changes, master::MetaStore* store) {
  master::MetaTxn txn(store->Latest());
  for (const Change& change : changes) {
    if (change.value) {
      txn.Put(change.family, change.key, *change.value);
    } else {
      txn.Delete(change.family, change.key);
    }
  }
  CAIRN_CHECK(store->Commit(&txn).ok());
}

Status ForgetfulStore::Commit(master::MetaTxn* txn) {
  if (full_) return {StatusCode::kNoSpace, "the disk is full"};
  std::vector<Change> changes;
  for (size_t i = 0; i < master::kFamilyCount; ++i) {
    for (const auto& [key, value] : txn->changes(static_cast<Family>(i)))
      changes.push_back({static_cast<Family>(i), key, value});
  }
  CAIRN_RETURN_IF_ERROR(live_->Commit(txn));
  unsynced_.push_back(std::move(changes));
  return Status::Ok();
}

void ForgetfulStore::Sync(size_t commits) {
  for (; synced_ < commits; ++synced_) {
    Write(unsynced_.front(), disk_.get());
    unsynced_.pop_front();
  }
}

Status ForgetfulStore::SyncLog() {
  const size_t commits = committed();
  if (sync_wait_ && !sync_wait_()) return {StatusCode::kCancelled, "the process is gone"};
  Sync(commits);
  return Status::Ok();
}

void ForgetfulStore::LosePower(size_t more) {
  Sync(synced_ + more);
  unsynced_.clear();
  live_ = CopyOf(*disk_);
}

void ForgetfulStore::Install(const master::MetaStore& contents) {
  disk_ = CopyOf(contents);
  LosePower(0);
}

std::unique_ptr<master::MetaStore> ForgetfulStore::CopyOf(const master::MetaStore& store, bool (*omit)(Family, std::string_view)) {
  std::vector<Change> all;
  const std::unique_ptr<master::MetaReader> disk = store.Latest();
  for (size_t i = 0; i < master::kFamilyCount; ++i) {
    for (auto it = disk->Scan(static_cast<Family>(i), "", ""); it->Valid(); it->Next())
      all.push_back({static_cast<Family>(i), std::string(it->key()), std::string(it->value())});
  }
  if (omit != nullptr) std::erase_if(all, [omit](const Change& record) { return omit(record.family, record.key); });
  auto copy = master::NewMemoryStore(store.cluster());
  Write(all, copy.get());
  return copy;
}

MasterNode::MasterNode(World* world, const Clock* clock, master::CoreOptions options)
    : world_(*world), clock_(clock), options_(std::move(options)), store_(Uuid{7, 7}) {}

void MasterNode::Boot() {
  if (up()) return;
  world_.Start(kMaster);
  master::CoreOptions options = options_;
  options.boot_id = std::to_string(boot_);
  core_ = std::make_unique<TestMaster>(options, &store_, clock_);
  core_->log().SetSyncRequest([this] { StartSync(); });
  core_->log().SetWriter(std::bind_front(&MasterNode::StartWrite, this));
  if (!core_->Start().ok()) return world_.Fail("the master did not start");
  round_due_ = syncing_ = sync_again_ = false;
  TickForever(world_.Incarnation(kMaster));
}

void MasterNode::CrashProcess() {
  world_.Trace("master crashes");
  world_.Crash(kMaster);
  core_.reset();
}

bool MasterNode::LosePower() {
  CrashProcess();
  const size_t lost = store_.unsynced();
  const size_t kept = lost == 0 || world_.Chance(500) ? 0 : world_.Random(lost + 1);
  if (kept < lost) world_.Mark("the end of the master's log was lost");
  world_.Trace("master loses power, and " + std::to_string(lost - kept) + " commits");
  store_.LosePower(kept);
  ++boot_;
  return kept < lost;
}

void MasterNode::Restore(master::MetaStore* store) {
  CrashProcess();
  store_.Install(*store);
  Boot();
}

proto::MasterProbe MasterNode::Probe(NodeId) {
  proto::MasterProbe probe;
  probe.set_cluster_id(store_.cluster().ToString());
  probe.set_leads(true);
  return probe;
}

uint64_t MasterNode::CopyDiskOf(const MasterNode& other) {
  store_.CopyDiskOf(other.store_);
  return master::AppliedIndex(*store_.Latest());
}

void MasterNode::Push(const MasterTerm& term, master::Event event) {
  if (stand_in_ != nullptr) return stand_in_->Push(term, std::move(event));
  if (core_ == nullptr) return;
  core_->inbox().Push(std::move(event));
  if (std::exchange(round_due_, true)) return;
  world_.AfterOn(kMaster, 0, [this] { Round(); });
}

void MasterNode::Post(std::function<void(TestMaster&)> call) {
  if (stand_in_ != nullptr) return stand_in_->Post(std::move(call));
  Push({}, master::CallEvent{[this, call = std::move(call)] { call(*core_); }});
}

void MasterNode::Round() {
  round_due_ = false;
  core_->parts().pipeline.OverlapLocalWrites(world_.now() / 700 % 2 == 1);  // as if load came and went
  if (!core_->log().AppendIsDecided()) world_.Mark("a round ran beside a write of the master's store");
  const Status status = core_->RunOnce(0);
  if (!status.ok()) world_.Fail("the master's core stopped: " + status.ToString());
  if (core_->committed_index() > core_->durable_index()) StartSync();
}

void MasterNode::TickForever(uint64_t incarnation) {
  if (core_->NextWakeup() <= clock_->NowNanos() || !core_->inbox().empty()) Round();
  world_.AfterOn(kMaster, 20, [this, incarnation] { TickForever(incarnation); });
}

// Rounds, syncs and crashes can come before the write, and between it and the round that learns of it.
std::function<void()> MasterNode::StartWrite(std::function<void()> write) {
  const auto finish = [pending = std::make_shared<std::function<void()>>(std::move(write))] {
    if (*pending) std::exchange(*pending, nullptr)();
  };
  world_.AfterOn(kMaster, static_cast<int64_t>(world_.Random(world_.Chance(20) ? kLongestWriteMs - 2 : 3)), [this, finish] {
    finish();
    world_.AfterOn(kMaster, static_cast<int64_t>(world_.Random(2)), [this] { Round(); });
  });
  return finish;
}

// Soon if somebody waits, at the latest after 50 ms; one at a time.
void MasterNode::StartSync() {
  sync_again_ = true;
  if (std::exchange(syncing_, true)) return;
  sync_again_ = false;
  world_.AfterOn(kMaster, 1 + static_cast<int64_t>(world_.Random(50)), [this] {
    const size_t commits = store_.committed();
    const uint64_t index = core_->committed_index();
    const int64_t stall = std::max<int64_t>(stalled_until_ - world_.now(), 0);
    world_.AfterOn(kMaster, stall + 1 + static_cast<int64_t>(world_.Random(10)), [this, commits, index] {
      store_.Sync(commits);
      core_->log().PublishDurable(index);
      syncing_ = false;
      if (sync_again_) StartSync();
      Round();
    });
  });
}

}  // namespace cairn::sim::service
