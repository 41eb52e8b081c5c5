// A single master: one term over the local log, for the life of the process.
#include <future>
#include <utility>

#include "common/features.h"
#include "common/log.h"
#include "common/worker_pool.h"
#include "master/health/master_findings.h"
#include "master/log/local_log.h"
#include "master/log/log_syncer.h"
#include "master/service/host_watch.h"
#include "master/service/leadership.h"
#include "master/service/serving_term.h"

namespace cairn::master {
namespace {

class SoleLeadership final : public Leadership {
 public:
  SoleLeadership(MasterContext& context, std::unique_ptr<MetaStore> store)
      : context_(context),
        name_(context.options.name.empty() ? "master" : context.options.name),
        cluster_id_(store->cluster().ToString()),
        store_(std::make_unique<DigestingStore>(std::move(store), &context.clock)),
        log_(store_.get(), {.sync_always = context.options.core.metadata_sync_always,
                            .boot_id = context.options.core.boot_id,
                            .mount_id = context.options.mount_id}) {}

  Status Open() override {
    context_.authority->Follow(*store_);
    term_ = std::make_unique<ServingTerm>(
        context_, log_, *store_,
        ServingTerm::Hooks{.group = [this] { return Group(); }, .failed = context_.fail});
    syncer_ = std::make_unique<LogSyncer>(&log_, context_.options.core.metadata_sync_ms,
                                          [this](const Status& status) { OnSynced(status); });
    log_.SetSyncRequest([this] { syncer_->Request(); });
    log_.SetWriter(std::bind_front(&SoleLeadership::StartWrite, this));
    CAIRN_RETURN_IF_ERROR(term_->Start({}));
    context_.store.Publish(store_.get());
    context_.term.Publish(term_.get());
    return Status::Ok();
  }

  void Announce(const std::string& address, const std::string& console_url) override {
    if (!context_.options.backups.directory.empty()) {
      backups_ = std::make_unique<BackupSchedule>(
          context_.options.backups, store_.get(), &context_.clock,
          BackupSchedule::Callbacks{[this] { return term_->history() == HistoryGate::State::kConfirmed; },
                                    [this](const BackupState& state) { term_->ReportBackups(state); }});
    }
    MutexLock lock(mu_);
    address_ = address;
    console_url_ = console_url;
  }

  void StopServing() override {
    backups_.reset();
    const auto returned = context_.term.Withdraw();
    term_->Stop();
    writer_.Stop();
    returned.wait();
    syncer_.reset();
    term_.reset();
  }

  void Close() override {
    context_.store.Withdraw().wait();
    if (const Status status = log_.Close(); status.ok()) {
      store_->Settle();
    } else {
      CAIRN_LOG(Error, "sync of the metadata log at the end failed: {}", status.ToString());
    }
    store_.reset();
  }

  proto::MasterProbe Probe() const override {
    proto::MasterProbe probe;
    probe.set_cluster_id(cluster_id_);
    probe.set_name(name_);
    const auto term = context_.term.Borrow();
    probe.set_leads(term != nullptr && term->leads());
    if (!probe.leads()) probe.set_reason("the master shuts down");
    return probe;
  }

  proto::MasterGroupStatus Group() const override {
    proto::MasterGroupStatus group;
    group.set_leader(name_);
    group.set_answered_by(name_);
    proto::MasterStatus* self = group.add_masters();
    *self = host_.Findings();
    self->set_name(name_);
    self->set_role("leader");
    self->set_version(context_.options.core.version);
    self->set_max_feature_level(kMaxFeatureLevel);
    MutexLock lock(mu_);
    self->set_address(address_);
    self->set_console_url(console_url_);
    JudgeMasterGroup(&group);
    return group;
  }

  bool IsPeerSecret(const std::string&) const override { return false; }
  Status Handover(const proto::HandoverRequest&, proto::HandoverResponse*) override { return Alone(); }
  Status Remove(const proto::RemoveMasterRequest&, proto::RemoveMasterResponse*) override { return Alone(); }

 private:
  static Status Alone() {
    return {StatusCode::kFailedPrecondition,
            "this cluster has a single master and no standby; several masters need `cairn-master --etcd`"};
  }

  std::function<void()> StartWrite(std::function<void()> write) {
    const auto task = std::make_shared<std::packaged_task<void()>>(std::move(write));
    auto done = task->get_future().share();
    if (!writer_.TrySubmit([task] { (*task)(); })) (*task)();
    return [done = std::move(done)] { done.get(); };
  }

  void OnSynced(const Status& status) {
    if (!status.ok()) {
      term_->Halt();
      context_.fail(status.WithContext("sync of the metadata log failed"));
    } else if (const auto started = context_.term.Borrow()) {
      started->Wake();
    }
  }

  MasterContext& context_;
  const std::string name_;
  const std::string cluster_id_;
  HostWatch host_{context_};
  std::unique_ptr<DigestingStore> store_;
  LocalLog log_;
  WorkerPool writer_{"store", 1, 1};
  std::unique_ptr<ServingTerm> term_;
  std::unique_ptr<LogSyncer> syncer_;
  std::unique_ptr<BackupSchedule> backups_;
  mutable Mutex mu_;
  std::string address_ CAIRN_GUARDED_BY(mu_);
  std::string console_url_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace

std::unique_ptr<Leadership> MakeSoleLeadership(MasterContext& context, std::unique_ptr<MetaStore> store) {
  return std::make_unique<SoleLeadership>(context, std::move(store));
}

}  // namespace cairn::master
