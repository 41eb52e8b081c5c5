// One of several masters. Three threads drive its Replicator:
//
//   role       follows the log, seeds the store, and starts and ends terms. During a term it only waits, and
//              the term's core thread steps the Replicator.
//   upkeep     syncs the store, reports this master and trims the log.
//   etcd-watch samples etcd's members for the status, which takes long while one is frozen, and looks for
//              the cluster key.
#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>
#include <vector>

#include "common/admin_token.h"
#include "common/backoff.h"
#include "common/daemon.h"
#include "common/escape.h"
#include "common/log.h"
#include "common/net/name_cache.h"
#include "common/worker_pool.h"
#include "master/etcd/etcd_client.h"
#include "master/leader/components.h"
#include "master/seed/cluster_marks.h"
#include "master/service/group_view.h"
#include "master/service/host_watch.h"
#include "master/service/isolation.h"
#include "master/service/leadership.h"
#include "master/service/log_metrics.h"
#include "master/service/seed_download.h"
#include "master/service/serving_term.h"
#include "master/service/successor.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/tails/tail_connections.h"
#include "master/tails/tail_file.h"
#include "master/tails/tail_service.h"

namespace cairn::master {
namespace {

constexpr int64_t kHandoverWaitNanos = 8 * kNanosPerSecond;
constexpr int64_t kEtcdWarningNanos = 10 * kNanosPerSecond;
constexpr Backoff kSeedRetryNanos{250 * kNanosPerMilli, 32 * kNanosPerSecond};
constexpr uint64_t kMaxBackupLagBatches = 1000;
constexpr size_t kPeerSecretBytes = 32;
constexpr uint64_t kFailedCompactionsToReport = 3;

class ElectedLeadership final : public Leadership {
 public:
  ElectedLeadership(MasterContext& context, std::unique_ptr<MetaStore> store)
      : context_(context),
        settings_(context.options.group),
        group_(context.clock, settings_.etcd_quota_bytes),
        metrics_(context.registry, lent_replicator_),
        store_(std::make_unique<DigestingStore>(std::move(store), &context.clock)) {
    last_view_.reason = "the master is starting";
  }

  Status Open() override;
  void Announce(const std::string& address, const std::string& console_url) override;
  void StopServing() override;
  void Close() override;
  proto::MasterProbe Probe() const override;
  proto::MasterGroupStatus Group() const override;
  bool IsPeerSecret(const std::string& secret) const override {
    return !secret.empty() && SameSecret(secret, View().identity.peer_secret());
  }
  void NoteProbe(const security::Principal& asker) override {
    MutexLock lock(mu_);
    if (asker.anonymous() || asker.role == security::Role::kChunkserver)
      servers_search_.Probed(context_.clock.NowNanos());
    if (search_.Probed(context_.clock.NowNanos()))
      alert_until_ns_ = context_.clock.NowNanos() + kNanosPerSecond;
  }
  void ServeTail(std::unique_ptr<net::Stream> stream) override {
    const bool master = stream->tls() != nullptr && stream->tls()->principal.role == security::Role::kMaster;
    tail_service_.Serve(std::move(stream), [this, master] { return master || !Enforced(); });
  }
  Status Handover(const proto::HandoverRequest& request, proto::HandoverResponse* response) override;
  Status Remove(const proto::RemoveMasterRequest& request, proto::RemoveMasterResponse* response) override;

 private:
  // Why a term ends: a failure, a handover, or (neither) a stop.
  struct TermEnd {
    Status failure;
    std::string successor;
  };

  // Each returns when the master stops, or with an error that ends the process.
  Status RunRoles();
  Status RunUpkeep();
  Status RunEtcdWatch();
  void StartThread(const char* thread_name, Status (ElectedLeadership::*run)());

  // Role thread.
  void AttachStore();
  void DetachStore();
  void DelayNextPoll();
  void LogRole(const ReplicationView& view);
  void RememberCluster(MasterRole role);
  void AdoptToken(const std::string& token);
  Status RetireUnusedStore();
  Status Seed(const ReplicationView& view);
  Status Lead(const ReplicationView& view);
  TermEnd ServeUntilEnd(ServingTerm& term);
  void Retire(std::unique_ptr<ServingTerm> term);

  // Core thread.
  Status Tick(Leader& leader, MemberEvents& events);
  Status HandOverIfIsolated(Components& parts, const ReplicationView& view);

  // Any thread.
  ReplicationView View() const;
  std::string name() const;
  bool Pause(int64_t nanos);  // false: the master stops
  bool StoreIsCurrent() const;
  bool Enforced() const { return context_.authority->mode() == security::Mode::kEnforced; }
  std::string Details() const;
  Result<std::string> BeginHandover(const proto::HandoverRequest& request);

  MasterContext& context_;
  const GroupOptions& settings_;
  ReplicationOptions options_;  // constant once the threads run
  std::unique_ptr<KvService> etcd_;
  const ClusterMarks marks_{settings_.store.directory, context_.options.core.security};
  TailFile tail_file_{settings_.store.directory};
  Witness witness_{&tail_file_};
  TailService tail_service_{&witness_};
  std::optional<TailConnections> tail_links_;
  WorkerPool etcd_writer_{"etcd-write", /*threads=*/1, /*max_queued=*/1};
  GroupView group_;
  HostWatch host_{context_};
  const std::string host_id_ = HostIdentity();
  Lent<Replicator> lent_replicator_;
  const LogMetrics metrics_;
  std::vector<std::thread> threads_;

  // Role thread only.
  std::unique_ptr<DigestingStore> store_;
  std::unique_ptr<Replicator> replicator_;
  std::unique_ptr<BackupSchedule> backups_;
  std::unique_ptr<SeedDownload> download_;
  size_t seed_failures_ = 0;
  int64_t next_seed_ns_ = 0;
  Uuid remembered_;
  std::string last_leader_;
  std::string logged_reason_;
  int64_t next_etcd_warning_ns_ = 0;
  std::vector<std::future<void>> retiring_;
  IsolationWatch isolation_;  // the core thread uses it during a term

  mutable Mutex mu_;
  CondVar changed_;
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
  TermEnd term_end_ CAIRN_GUARDED_BY(mu_);
  std::string name_ CAIRN_GUARDED_BY(mu_);
  ReplicationView last_view_ CAIRN_GUARDED_BY(mu_);  // shown while there is no Replicator
  BackupState backup_state_ CAIRN_GUARDED_BY(mu_);
  std::string seed_state_ CAIRN_GUARDED_BY(mu_);
  SearchWatch search_ CAIRN_GUARDED_BY(mu_);
  SearchWatch servers_search_ CAIRN_GUARDED_BY(mu_);  // a burst of new clients looks like a search too
  int64_t alert_until_ns_ CAIRN_GUARDED_BY(mu_) = 0;  // peers look for the leader
};

Status ElectedLeadership::Open() {
  options_.prefix = settings_.prefix;
  options_.version = context_.options.core.version;
  options_.boot_id = context_.options.core.boot_id;
  options_.min_free_bytes = context_.options.core.min_free_bytes;
  // A named successor may be between two slow polls, and then lose a request to etcd.
  options_.head_start_ns = options_.beat_ns + options_.attempt_ns;
  options_.instance = Uuid::Random().low | 1;
  options_.new_log_id = Uuid::Random().low | 1;
  options_.new_admin_token = context_.options.admin_token;
  context_.authority->Follow(*store_);
  options_.marks = [this] { return marks_.Read(); };
  options_.key_id = [this] { return context_.authority->key_id(); };
  options_.unfit_to_lead = [this] { return context_.authority->key_status().message(); };
  options_.sleep = [](int64_t nanos) { std::this_thread::sleep_for(std::chrono::nanoseconds(nanos)); };
  options_.run_aside = [this](std::function<void()> work) {
    const auto task = std::make_shared<std::packaged_task<void()>>(std::move(work));
    const std::shared_future<void> ended = task->get_future();
    if (!etcd_writer_.TrySubmit([task] { (*task)(); })) (*task)();
    return [ended] { ended.wait(); };
  };
  CAIRN_ASSIGN_OR_RETURN(options_.new_peer_secret, RandomHex(kPeerSecretBytes));
  CAIRN_ASSIGN_OR_RETURN(etcd_, ConnectEtcd(settings_.etcd));
  return Status::Ok();
}

void ElectedLeadership::Announce(const std::string& address, const std::string& console_url) {
  options_.name = context_.options.name.empty() ? address : context_.options.name;
  options_.address = address;
  options_.console_url = console_url;
  options_.witness = &witness_;
  options_.tail_links = &tail_links_.emplace(
      TailConnections::Options{options_.name, &witness_, context_.authority, [this] { return Enforced(); }});
  {
    MutexLock lock(mu_);
    name_ = options_.name;
  }
  AttachStore();
  StartThread("role", &ElectedLeadership::RunRoles);
  StartThread("upkeep", &ElectedLeadership::RunUpkeep);
  StartThread("etcd-watch", &ElectedLeadership::RunEtcdWatch);
}

void ElectedLeadership::StartThread(const char* thread_name, Status (ElectedLeadership::*run)()) {
  threads_.emplace_back([this, thread_name, run] {
    pthread_setname_np(pthread_self(), thread_name);
    if (const Status status = (this->*run)(); !status.ok()) context_.fail(status);
  });
}

void ElectedLeadership::StopServing() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.NotifyAll();
  for (std::thread& thread : threads_) thread.join();
}

void ElectedLeadership::Close() {
  download_.reset();
  if (replicator_ != nullptr) {
    if (const Status status = replicator_->Stop(); !status.ok())
      CAIRN_LOG(Warning, "the stop was not recorded: {}", status.ToString());
    DetachStore();
    store_->Settle();
  }
  store_.reset();
}

void ElectedLeadership::AttachStore() {
  replicator_ = std::make_unique<Replicator>(options_, etcd_.get(), store_.get(), &context_.clock);
  lent_replicator_.Publish(replicator_.get());
  context_.store.Publish(store_.get());
  if (context_.options.backups.directory.empty()) return;
  const auto changed = [this](const BackupState& state) {
    MutexLock lock(mu_);
    backup_state_ = state;
    if (const auto term = context_.term.Borrow()) term->ReportBackups(state);
  };
  backups_ = std::make_unique<BackupSchedule>(
      context_.options.backups, store_.get(), &context_.clock,
      BackupSchedule::Callbacks{[this] { return StoreIsCurrent(); }, changed});
}

void ElectedLeadership::DetachStore() {
  context_.store.Withdraw().wait();
  backups_.reset();
  retiring_.clear();
  {
    MutexLock lock(mu_);
    last_view_ = replicator_->View();
  }
  lent_replicator_.Withdraw().wait();
  replicator_.reset();
}

Status ElectedLeadership::RunRoles() {
  for (int64_t next_ns = 0; Pause(next_ns - context_.clock.NowNanos());) {
    CAIRN_ASSIGN_OR_RETURN(const Replicator::Stepped step, replicator_->Step());
    next_ns = step.next_ns;
    const ReplicationView view = replicator_->View();
    if (view.gave_way) return RetireUnusedStore();
    LogRole(view);
    RememberCluster(step.role);
    AdoptToken(view.identity.admin_token());
    context_.authority->Learn(step.role == MasterRole::kLeader ? std::nullopt : NewestSecurityRecord(view),
                              view.applied.log_id() == view.end.log_id());
    // A copy goes on while etcd is away.
    if (step.role != MasterRole::kNeedsSeed && step.role != MasterRole::kJoining) download_.reset();
    if (step.role == MasterRole::kNeedsSeed) CAIRN_RETURN_IF_ERROR(Seed(view));
    if (step.role == MasterRole::kLeader) CAIRN_RETURN_IF_ERROR(Lead(view));
    if (step.role == MasterRole::kStandby && !view.leader.empty() && view.etcd.ok() &&
        view.applied.sequence() == view.end.sequence())
      DelayNextPoll();
    if (view.leader.empty() || view.leader == last_leader_) continue;
    last_leader_ = view.leader;
    next_seed_ns_ = 0;  // there is a new source
  }
  return Status::Ok();
}

// Each poll costs etcd a round among its members. While no peer misses the leader, one per heartbeat will do.
void ElectedLeadership::DelayNextPoll() {
  const int64_t end_ns = context_.clock.NowNanos() + options_.beat_ns;
  do {
    if (MutexLock lock(mu_); context_.clock.NowNanos() < alert_until_ns_) return;
  } while (Pause(options_.poll_ns) && context_.clock.NowNanos() < end_ns);
}

Status ElectedLeadership::RunUpkeep() {
  while (Pause(options_.poll_ns)) {
    const auto replicator = lent_replicator_.Borrow();
    if (replicator == nullptr) continue;
    replicator->SetDetails(Details());
    replicator->SetSecurity(context_.authority->Report().SerializeAsString());
    CAIRN_RETURN_IF_ERROR(replicator->Maintain());
  }
  return Status::Ok();
}

Status ElectedLeadership::RunEtcdWatch() {
  constexpr int kCalmLooks = 4;  // a standby asks this much more rarely while all is well
  std::vector<KvMemberStatus> members;
  int skipped = kCalmLooks;
  do {
    context_.authority->Unlock();
    const ReplicationView before = View();
    const bool calm = before.role == MasterRole::kStandby && !before.leader.empty() &&
                      std::ranges::all_of(members, &KvMemberStatus::has_leader);
    if (!calm || ++skipped >= kCalmLooks) {
      skipped = 0;
      members = etcd_->Members(kNanosPerSecond);
    }
    const ReplicationView view = View();
    group_.Sample(view, members);
    // A standby has no other occasion to learn the names that it will need as the leader.
    for (const MemberView& member : view.members) net::PrefetchAddress(member.record.address());
    if (const auto store = context_.store.Borrow()) {
      for (const ServerEntry& server : AllServers(*store->Snapshot())) {
        if (server.record.mode() != proto::SERVER_REMOVED) net::PrefetchAddress(server.record.address());
      }
    }
  } while (Pause(kNanosPerSecond));
  return Status::Ok();
}

void ElectedLeadership::LogRole(const ReplicationView& view) {
  if (view.reason == logged_reason_) return;
  if (!view.etcd.ok()) {  // the text varies with the member that was tried
    if (context_.clock.NowNanos() < next_etcd_warning_ns_) return;
    next_etcd_warning_ns_ = context_.clock.NowNanos() + kEtcdWarningNanos;
  }
  logged_reason_ = view.reason;
  if (view.role == MasterRole::kRefused || !view.etcd.ok()) {
    CAIRN_LOG(Warning, "{}", view.reason);
  } else if (view.role != MasterRole::kLeader) {  // an election is an event
    CAIRN_LOG(Info, "{}", view.reason);
  }
}

void ElectedLeadership::RememberCluster(MasterRole role) {
  if (role != MasterRole::kStandby && role != MasterRole::kLeader) return;
  if (std::exchange(remembered_, store_->cluster()) != store_->cluster()) marks_.Remember(remembered_);
}

void ElectedLeadership::AdoptToken(const std::string& token) {
  const std::string& file = settings_.shared_token_file;
  if (file.empty() || token.empty() || !context_.tokens.SetShared(token)) return;
  if (const auto present = ReadAdminToken(file); present.ok() && *present == token) return;
  if (const Status status = ReplaceAdminToken(file, token); !status.ok())
    CAIRN_LOG(Warning, "{} works only at this master: {}", file, status.ToString());
}

// The process has that cluster's authority, so it must start anew.
Status ElectedLeadership::RetireUnusedStore() {
  const Uuid cluster = store_->cluster();
  DetachStore();
  store_.reset();
  CAIRN_RETURN_IF_ERROR(marks_.Forget(cluster));
  const std::string aside = settings_.store.directory + ".old-" + cluster.ToString();
  if (rename(settings_.store.directory.c_str(), aside.c_str()) != 0)
    return ErrnoStatus(errno, "create " + aside);
  return {StatusCode::kUnavailable,
          "this master had founded a cluster with another one's key, and has given way; "
          "start it again to join that one (its empty store is now " +
              aside + ")"};
}

Status ElectedLeadership::Seed(const ReplicationView& view) {
  if (download_ == nullptr) {
    if (view.seed_sources.empty() || context_.clock.NowNanos() < next_seed_ns_) return Status::Ok();
    if (!NewestSecurityRecord(view)) return Status::Ok();  // it is not known yet whether to use TLS
    if (const Status key = context_.authority->key_status(); !key.ok()) {
      MutexLock lock(mu_);
      if (std::exchange(seed_state_, key.message()) != key.message()) CAIRN_LOG(Warning, "{}", key.message());
      return Status::Ok();
    }
    download_ = std::make_unique<SeedDownload>(view.seed_sources[seed_failures_ % view.seed_sources.size()],
                                               view, settings_.store.directory, *store_, context_.clock,
                                               context_.authority);
  }
  const std::optional<Status> copied = download_->Poll(view);
  {
    MutexLock lock(mu_);
    seed_state_ = copied ? copied->message() : download_->Progress();
  }
  if (!copied) return Status::Ok();
  const auto download = std::exchange(download_, nullptr);
  if (!copied->ok()) {
    CAIRN_LOG(Warning, "copying the metadata failed and will be retried: {}", copied->ToString());
    next_seed_ns_ = context_.clock.NowNanos() + kSeedRetryNanos.After(seed_failures_++);
    return Status::Ok();
  }
  seed_failures_ = 0;
  DetachStore();
  store_.reset();
  CAIRN_RETURN_IF_ERROR(download->Install());
  CAIRN_ASSIGN_OR_RETURN(auto store, OpenRocksdbStore(settings_.store));
  store_ = std::make_unique<DigestingStore>(std::move(store), &context_.clock);
  context_.authority->Follow(*store_);
  CAIRN_LOG(Info, "copied the metadata: {}", download->Progress());
  AttachStore();
  return Status::Ok();
}

Status ElectedLeadership::Lead(const ReplicationView& view) {
  {
    MutexLock lock(mu_);
    term_end_ = {};
  }
  isolation_.BeginTerm();
  MemberEvents events(last_leader_);
  const auto failed = [this](const Status& status) {
    MutexLock lock(mu_);
    term_end_.failure = status;
    changed_.NotifyAll();
  };
  auto term = std::make_unique<ServingTerm>(
      context_, replicator_->log(), *store_,
      ServingTerm::Hooks{.group = [this] { return Group(); },
                         .failed = failed,
                         .tick = [this, &events](Leader& leader) { return Tick(leader, events); }});
  TermEnd end{.failure = term->Start(DirectoryOf(view)), .successor = ""};
  if (end.failure.ok()) end = ServeUntilEnd(*term);
  Retire(std::move(term));
  if (MutexLock lock(mu_); end.failure.ok()) end.failure = term_end_.failure;  // of its last round

  if (!end.failure.ok()) {
    logged_reason_ = end.failure.message();
    CAIRN_LOG(Warning, "{}", logged_reason_);
  }
  if (const Status resigned = replicator_->Resign(end.successor); !resigned.ok() && end.failure.ok())
    CAIRN_LOG(Warning, "could not resign, so the next leader has to wait: {}", resigned.message());
  return end.failure.code() == StatusCode::kUnavailable ? Status::Ok() : end.failure;
}

ElectedLeadership::TermEnd ElectedLeadership::ServeUntilEnd(ServingTerm& term) {
  MutexLock lock(mu_);
  term.ReportBackups(backup_state_);
  context_.term.Publish(&term);
  while (!stopping_ && term_end_.failure.ok() && term_end_.successor.empty()) changed_.Wait(mu_);
  return term_end_;
}

// A scan or a backup of the old term may run for minutes, and must not keep this master from following.
void ElectedLeadership::Retire(std::unique_ptr<ServingTerm> term) {
  const auto returned = context_.term.Withdraw();
  term->Stop();
  std::erase_if(retiring_, [](const std::future<void>& retired) {
    return retired.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  });
  retiring_.push_back(std::async(std::launch::async, [returned, term = std::move(term)]() mutable {
    returned.wait();
    term.reset();
  }));
}

Status ElectedLeadership::Tick(Leader& leader, MemberEvents& events) {
  CAIRN_ASSIGN_OR_RETURN(const Replicator::Stepped step, replicator_->Step());
  const ReplicationView view = replicator_->View();
  if (step.role != MasterRole::kLeader) return {StatusCode::kUnavailable, view.reason};
  // The view may already show a later term, whose epoch this one must never announce.
  if (view.leader != options_.name || view.epoch != leader.parts().identity.directory.epoch())
    return Status::Ok();
  leader.SetDirectory(DirectoryOf(view));
  events.Record(view, leader.parts().events);
  group_.SamplePeers(view, leader.parts().servers, leader.parts().sessions);
  if (leader.parts().pipeline.has_uncommitted()) leader.inbox().Wake();
  return HandOverIfIsolated(leader.parts(), view);
}

Status ElectedLeadership::HandOverIfIsolated(Components& parts, const ReplicationView& view) {
  if (parts.servers.all().empty() || parts.gate.state() == HistoryGate::State::kConflict) return Status::Ok();
  // A chunkserver on this machine proves nothing about the network, unless there are no others.
  const bool alone = std::ranges::all_of(parts.servers.all(), [this](const auto& each) {
    return each.second.host_id == host_id_ || each.second.mode == proto::SERVER_REMOVED;
  });
  int64_t heard_ns = 0;
  for (const auto& [id, server] : parts.servers.all()) {
    if (server.up && (alone || server.host_id != host_id_)) heard_ns = std::max(heard_ns, server.heard_ns);
  }
  if (!isolation_.Isolated(parts.time.now(), heard_ns)) return Status::Ok();
  const std::vector<std::string> reachable = StandbysThatPeersAsk(view);
  if (MutexLock lock(mu_); reachable.empty() || !term_end_.successor.empty()) return Status::Ok();
  const std::string& successor = reachable[isolation_.HandOver() % reachable.size()];
  parts.events.Add(Severity::kWarning, "master.unreachable",
                   fmt::format("no chunkserver reaches master {} at {}, so it hands over to {}: "
                               "check its network, its firewall and --advertise",
                               options_.name, options_.address, successor));
  CAIRN_RETURN_IF_ERROR(parts.pipeline.Commit());
  MutexLock lock(mu_);
  term_end_.successor = successor;
  changed_.NotifyAll();
  return Status::Ok();
}

ReplicationView ElectedLeadership::View() const {
  if (const auto replicator = lent_replicator_.Borrow()) return replicator->View();
  MutexLock lock(mu_);
  return last_view_;
}

std::string ElectedLeadership::name() const {
  MutexLock lock(mu_);
  return name_;
}

bool ElectedLeadership::Pause(int64_t nanos) {
  MutexLock lock(mu_);
  if (!stopping_ && nanos > 0) changed_.WaitFor(mu_, std::chrono::nanoseconds(nanos));
  return !stopping_;
}

bool ElectedLeadership::StoreIsCurrent() const {
  if (const auto term = context_.term.Borrow())
    return term->leads() && term->history() == HistoryGate::State::kConfirmed;
  const ReplicationView view = View();
  return view.role == MasterRole::kStandby && view.etcd.ok() && !view.leader.empty() &&
         view.applied.sequence() + kMaxBackupLagBatches >= view.end.sequence();
}

std::string ElectedLeadership::Details() const {
  proto::MasterStatus details = host_.Findings();
  group_.Report(&details);
  if (const auto replicator = lent_replicator_.Borrow();
      replicator != nullptr && replicator->View().role == MasterRole::kLeader &&
      replicator->counters().failed_compactions >= kFailedCompactionsToReport)
    details.add_warnings(
        "compacting etcd fails, so it will fill up; see the log, and check that the masters have etcd's role "
        "root");
  details.set_cluster_key_id(context_.authority->key_id());
  const bool standby = View().role == MasterRole::kStandby;
  MutexLock lock(mu_);
  details.set_detail(standby && servers_search_.Searching(context_.clock.NowNanos())
                         ? kPeersSearchDetail
                         : EscapeInvalidUtf8(seed_state_));
  details.set_backup_interval_seconds(static_cast<uint64_t>(backup_state_.interval_seconds));
  details.set_last_backup_unix_seconds(backup_state_.last_unix_seconds);
  details.set_backup_error(EscapeInvalidUtf8(backup_state_.error));
  return details.SerializeAsString();
}

proto::MasterGroupStatus ElectedLeadership::Group() const {
  const ReplicationView view = View();
  proto::MasterGroupStatus group = group_.Describe(view, name());
  if (!view.leader.empty()) {
    group.set_commit_path(view.uses_tails ? "tails" : "etcd");
    group.set_commit_path_reason(EscapeInvalidUtf8(view.why_no_tails));
  }
  for (const MemberView& member : view.members) {
    const proto::LogMember& record = member.record;
    if (!member.follows() || record.name() == view.leader) continue;
    if (record.free_bytes() >= context_.options.core.min_free_bytes) continue;
    group.add_warnings(fmt::format(
        "master {} could not accept changes as the leader: its disk is nearly full ({} MiB free){}",
        EscapeInvalidUtf8(record.name()), record.free_bytes() >> 20,
        record.free_bytes() == 0 ? ", or its data directory is gone" : ""));
  }
  return group;
}

proto::MasterProbe ElectedLeadership::Probe() const {
  const auto term = context_.term.Borrow();
  const ReplicationView view = View();
  proto::MasterProbe probe;
  probe.set_cluster_id(EscapeInvalidUtf8(view.identity.cluster()));
  probe.set_name(name());
  probe.set_leads(term != nullptr && term->epoch() == view.epoch && term->leads());
  *probe.mutable_directory() = DirectoryOf(view);
  if (probe.leads() || (!view.leader.empty() && view.leader != probe.name()))
    probe.set_leader_address(EscapeInvalidUtf8(view.leader_address));
  if (probe.leads()) return probe;
  probe.set_reason(view.reason);
  if (view.reason.empty()) {
    probe.set_reason(
        fmt::format("master {} {}", probe.name(),
                    term == nullptr ? "is changing its role" : "waits for an etcd quorum or for its disk"));
  }
  return probe;
}

Result<std::string> ElectedLeadership::BeginHandover(const proto::HandoverRequest& request) {
  const auto changing = [] {
    return Status(StatusCode::kUnavailable, "the leader is changing already; see `cairn master list`");
  };
  const auto term = context_.term.Borrow();
  const auto replicator = lent_replicator_.Borrow();
  if (term == nullptr || replicator == nullptr) return changing();
  CAIRN_ASSIGN_OR_RETURN(std::string successor, FitSuccessor(context_, *replicator, Group(), request));
  const std::string text = fmt::format("master {} hands over to {}", name(), successor);
  CAIRN_RETURN_IF_ERROR(term->Commit([text, by = request.operator_()](Components& parts) {
    parts.events.Add(Severity::kInfo, "master.handover", text, {.by = by});
  }));
  MutexLock lock(mu_);
  if (!term->leads() || !term_end_.successor.empty()) return changing();
  term_end_.successor = successor;
  changed_.NotifyAll();
  return successor;
}

Status ElectedLeadership::Handover(const proto::HandoverRequest& request, proto::HandoverResponse* response) {
  if (request.name() == name()) {
    response->set_leader(name());
    response->set_outcome(name() + " is the leader already");
    return Status::Ok();
  }
  const uint64_t epoch = View().epoch;
  CAIRN_ASSIGN_OR_RETURN(const std::string successor, BeginHandover(request));
  const int64_t deadline_ns = context_.clock.NowNanos() + kHandoverWaitNanos;
  while (context_.clock.NowNanos() < deadline_ns && Pause(options_.poll_ns / 2)) {
    const ReplicationView view = View();
    if (view.epoch == epoch || view.leader.empty()) continue;
    response->set_leader(view.leader);
    if (view.leader == name() || (!request.name().empty() && view.leader != successor))
      return {StatusCode::kFailedPrecondition,
              fmt::format("{} did not take over; {} leads now", successor, view.leader)};
    // So that every standby names the new leader to the caller's next command.
    Pause(options_.beat_ns + options_.poll_ns);
    response->set_outcome(fmt::format("{} is the leader now; {} is a standby", view.leader, name()));
    return Status::Ok();
  }
  return {StatusCode::kTimeout,
          fmt::format("{} stepped down, but sees no new leader yet: {}", name(), View().reason)};
}

Status ElectedLeadership::Remove(const proto::RemoveMasterRequest& request,
                                 proto::RemoveMasterResponse* response) {
  if (request.name().empty()) return {StatusCode::kInvalidArgument, "name a master; see `cairn master list`"};
  const auto replicator = lent_replicator_.Borrow();
  if (replicator == nullptr) return {StatusCode::kUnavailable, "the master is changing its role; try again"};
  CAIRN_RETURN_IF_ERROR(replicator->RemoveMember(request.name()));
  response->set_outcome("master " + request.name() + " is removed");
  if (const auto term = context_.term.Borrow()) {
    // The removal stands even if its event is lost.
    (void)term->Commit([text = response->outcome(), by = request.operator_()](Components& parts) {
      parts.events.Add(Severity::kInfo, "master.removed", text, {.by = by});
    });
  }
  return Status::Ok();
}

}  // namespace

std::unique_ptr<Leadership> MakeElectedLeadership(MasterContext& context, std::unique_ptr<MetaStore> store) {
  return std::make_unique<ElectedLeadership>(context, std::move(store));
}

}  // namespace cairn::master
