#include "chunkserver/server.h"

#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <list>
#include <mutex>
#include <thread>
#include <utility>

#include "chunkserver/cold/cold_jobs.h"
#include "chunkserver/cold/cold_reads.h"
#include "chunkserver/control/closed_epochs_keeper.h"
#include "chunkserver/control/metadata_copies.h"
#include "chunkserver/control/security_keeper.h"
#include "chunkserver/disks/disk_work.h"
#include "chunkserver/service/data_metrics.h"
#include "chunkserver/service/local_read_server.h"
#include "chunkserver/tuning.h"
#include "common/daemon.h"
#include "common/log.h"
#include "common/net/data_client.h"
#include "common/settings/settings.h"

namespace cairn::chunkserver {
namespace {

// As long as the silence that resets a connection, so that what is queued for a frozen peer is really freed.
constexpr int64_t kForwardTimeoutNanos = 5 * kNanosPerSecond;

// The address that others are told when none was given: a wildcard is no address, so the host's name takes
// its place.
std::string DefaultAdvertise(const net::HostPort& listen, uint16_t port) {
  net::HostPort result{listen.host, port};
  if (listen.host == "0.0.0.0" || listen.host == "::" || listen.host == "*") {
    char name[256] = {};
    if (gethostname(name, sizeof(name) - 1) == 0 && name[0] != '\0') result.host = name;
  }
  return result.ToString();
}

Uuid BootUuid() {
  Uuid boot;
  if (!Uuid::Parse(BootIdentity(), &boot)) boot = Uuid::Random();
  return boot;
}

// Each server numbers the versions of its marks by itself, so an old mark on an adopted disk could pass for the newest.
void DropMarksOfAdoptedDisks(const DiskTable& disks) {
  for (size_t disk = 0; disk < disks.count(); ++disk) {
    if (!disks.former_server(disk)) continue;
    std::error_code ignored;  // the master's next word replaces it
    for (const char* mark : {"CLOSED", "HISTORY", "MASTERS", "RESTORES"}) std::filesystem::remove(disks.path(disk) + "/index/" + mark, ignored);
  }
}

}  // namespace

DiskWorkOptions DiskWorkOf(const ServerOptions& options) {
  return {options.scrubber, options.reclaim, options.monitor, options.disk_drain_bytes_per_second};
}

class ChunkServer::Impl {
 public:
  Impl(ServerOptions options, const Clock* clock) : options_(std::move(options)), clock_(clock) {}
  ~Impl() { Stop(); }

  Status Start(std::vector<Disk> disks, std::function<void(const Status&)> refused) {
    CAIRN_ASSIGN_OR_RETURN(disks_, DiskSet::Make(std::move(disks), options_.load_progress));
    disks_->SetSyncInterval(options_.sync_interval_ms);
    const DiskIdentity on_disk = disks_->identity();
    if (on_disk.server) DropMarksOfAdoptedDisks(*disks_);
    if (on_disk.cluster) disks_->AwaitMaster();  // before anybody can ask; a server that never joined promised nothing
    if (on_disk.cluster && options_.control.rules.Hold(ServerRule::kStartAwaitsMaster)) disks_->HoldWriters();
    disks_->CloseEpochsBelow(ClosedEpochsKeeper(disks_->ReadableDirectories()).Get());
    IdentityValues values{on_disk.cluster, on_disk.server, on_disk.server_uuid, BootUuid(),
                          Uuid::Random().low};
    if (!values.server_uuid) values.server_uuid = Uuid::Random();
    identity_ = std::make_unique<ServerIdentity>(values);
    CAIRN_RETURN_IF_ERROR(OpenKeyring(values.cluster));
    for (size_t i = 0; i < std::max<size_t>(1, options_.io_threads); ++i) {
      loops_.push_back(std::make_unique<net::EventLoopThread>("data" + std::to_string(i)));
    }
    const size_t read_threads = std::max<size_t>(1, options_.read_threads);
    readers_ = std::make_unique<WorkerPool>("read", read_threads * disks_->count(), 16'384, read_threads);
    for (const StorePtr& disk : disks_->stores()) disk->ReportDamageTo(damage_);
    std::vector<net::EventLoop*> loops;
    for (const auto& loop : loops_) loops.push_back(loop->loop());
    // Fetches from other chunkservers have a loop of their own, so that they do not wait behind writes of clients. Those for clients
    // have connections of their own, too: the addresses that clients name are no reason to break those of syncs.
    peer_loop_ = std::make_unique<net::EventLoopThread>("peers");
    net::DataClientOptions peers;
    peers.kind = wire::PeerKind::kChunkserver;
    peers.cluster = values.cluster;
    peers.security = keyring_;
    peers.lanes = options_.peer_lanes;
    peers.lanes_at_any_rate = options_.lanes_at_any_rate;
    peers.name = "chunkserver for copies";
    staging_peers_ = std::make_unique<net::DataClient>(peer_loop_->loop(), peers);
    options_.data.peers = staging_peers_.get();
    net::DataClientOptions relay = peers;
    relay.name = "chunkserver as relay";
    relay.compression = options_.data.compression = &compression_;
    relay_peers_ = std::make_unique<net::DataClient>(peer_loop_->loop(), relay);
    options_.data.forwarder = &forwarder_;
    StartDecoding(peers);
    options_.data.access = options_.control.access = &access_;
    options_.data.pace = options_.copier.pace = &pace_;
    if (options_.local_reads) {
      Result<std::unique_ptr<LocalReadServer>> local = LocalReadServer::Start(disks_.get());
      if (local.ok()) {
        local_reads_ = *std::move(local);
        options_.data.local = local_reads_->answer();
      } else {
        CAIRN_LOG(Warning, "clients of this machine read over the network only: {}", local.status().message());
      }
    }
    service_ = std::make_unique<DataService>(loops, disks_.get(), identity_.get(), readers_.get(), damage_,
                                             options_.data);
    CAIRN_RETURN_IF_ERROR(service_->Start(options_.listen));
    address_ =
        options_.advertise.empty() ? DefaultAdvertise(options_.listen, service_->port()) : options_.advertise;

    peers.name = "chunkserver " + address_;
    peers_ = std::make_unique<net::DataClient>(peer_loop_->loop(), peers);
    copier_ = std::make_unique<Copier>(disks_.get(), peers_.get(), clock_, options_.copier);
    options_.commands.on_delete = [this] { delete_ns_.store(clock_->NowNanos(), std::memory_order_relaxed); };
    options_.commands.run_cold = std::bind_front(&ColdJobs::Run, ColdJobs(disks_.get(), copier_.get(), &*fragments_));
    options_.commands.flags = [this] { return FlagsInForce(options_.flags, Settings()); };
    if (!options_.commands.run_copy) options_.commands.run_copy = std::bind_front(&MetadataCopies::Run, &metadata_copies_);
    executor_ = std::make_unique<CommandExecutor>(disks_.get(), copier_.get(), options_.commands);
    refused_ = std::move(refused);
    StartDiskWork();
    StartControl();
    for (const DiskStatus& disk : disks_->States()) AddReadersFor(disk);  // last: at a limit of threads, these can be spared
    return Status::Ok();
  }

  void AddReadersFor(const DiskStatus& disk) {
    if (options_.extra_read_threads && disk.failure.ok()) readers_->WidenLane(static_cast<int>(disk.index), options_.extra_read_threads(disk.path));
  }

  void StartDiskWork() {
    const auto on_hang = [this] {
      executor_->ReplaceBusyThreads();
      for (uint32_t disk = 0; disk < disks_->count(); ++disk) disks_->queue(disk).RefuseIfHung();
    };
    work_.emplace(DiskWork::Ports{disks_.get(), clock_, damage_, [this] { return QuietNanos(); }, on_hang},
                  DiskWorkOf(WithSettings(options_, Settings())));
  }

  proto::ClusterSettings Settings() const {
    std::lock_guard lock(mu_);
    return settings_;
  }

  // Every heartbeat's answer repeats them, so a busy tuner loses nothing.
  void TakeSettings(const proto::ClusterSettings& settings) {
    if (settings.SerializeAsString() == Settings().SerializeAsString()) return;
    (void)tuner_.TrySubmit([this, settings] {
      std::lock_guard changing(change_mu_);
      const ServerOptions tuned = WithSettings(options_, settings);
      copier_->SetRate(tuned.copier.rate_bytes_per_second);
      work_->SetRates(DiskWorkOf(tuned));
      std::lock_guard lock(mu_);
      settings_ = settings;
    });
  }

  void StartControl() {
    ControlStreamOptions control = options_.control;
    if (disks_->count() > 1) control.balancer = &work_->balancer();
    control.drainer = &work_->drainer();
    control.data_address = address_;
    auto stream = std::make_shared<ControlStream>(
        disks_.get(), identity_.get(), executor_.get(), clock_, std::move(control),
        ControlStream::Callbacks{[this](Uuid cluster, ServerId) {
                                   peers_->SetCluster(cluster);
                                   staging_peers_->SetCluster(cluster);
                                   relay_peers_->SetCluster(cluster);
                                   fragment_peers_->SetCluster(cluster);
                                 },
                                 refused_, [this] { return Load(); },
                                 options_.data.metrics == nullptr
                                     ? std::function<proto::Traffic()>()
                                     : [metrics = options_.data.metrics] { return metrics->Traffic(); },
                                 std::bind_front(&Forwarder::SetAddress, &forwarder_), std::bind_front(&ColdReads::OnLocated, &*cold_reads_),
                                 [this] { return QuietNanos() < 2 * kNanosPerSecond; },
                                 [this] {
                                   std::lock_guard lock(mu_);
                                   return reload_problem_;
                                 },
                                 std::bind_front(&Impl::TakeSettings, this)});
    {
      std::lock_guard lock(mu_);
      control_ = stream;
    }
    stream->Start();
  }

  std::shared_ptr<ControlStream> StopControl() {
    std::shared_ptr<ControlStream> control;
    {
      std::lock_guard lock(mu_);
      control.swap(control_);
    }
    if (control) control->Stop();
    return control;
  }

  void ChangeDisks(DiskChanges changes) {
    if (!changes.added.empty() || !changes.removed.empty() || !changes.tags.empty()) {
      // What may take long comes first, while the server is registered.
      if (!changes.added.empty()) (void)disks_->TrackLocations();  // AddDisk reports a failure
      std::lock_guard changing(change_mu_);
      work_->Stop();
      StopControl();
      ApplyDiskChanges(changes);
      StartDiskWork();
      StartControl();
    }
    for (const std::string& problem : changes.problems) CAIRN_LOG(Error, "{}", problem);
    std::lock_guard lock(mu_);
    reload_problem_ = fmt::format("{}", fmt::join(changes.problems, "; "));
  }

  void ApplyDiskChanges(DiskChanges& changes) {
    const auto note = [&](const std::string& path, const char* change, const Status& status) {
      if (status.ok()) CAIRN_LOG(Info, "disk {} is {}", path, change);
      if (!status.ok()) changes.problems.push_back("disk " + path + " is not " + change + ": " + status.message());
      return status.ok();
    };
    for (const auto& [disk, tags] : changes.tags) disks_->SetTags(disk, tags);
    for (Disk& disk : changes.added) {
      disk.store->ReportDamageTo(damage_);
      if (local_reads_) local_reads_->Watch(disk.store.get());
      const std::string path = disk.path;
      if (!note(path, "added", disks_->AddDisk(std::move(disk)))) continue;
      readers_->AddThreads(options_.read_threads);
      executor_->AddThreadsForDisk();
      for (const DiskStatus& added : disks_->States()) {
        if (added.path == path) AddReadersFor(added);
      }
    }
    for (const DiskStatus& disk : disks_->States()) {
      if (std::ranges::count(changes.removed, disk.index) == 0) continue;
      const Result<bool> held_nothing = disks_->RemoveDisk(disk.index);
      if (note(disk.path, "removed", held_nothing.status()) && *held_nothing) options_.control.retired_disks.push_back(disk.disk);
      if (local_reads_) local_reads_->EndAllReaders();
    }
    // One that came back may fail and be removed later.
    for (const DiskStatus& disk : disks_->States()) std::erase(options_.control.retired_disks, disk.disk);
  }

  void Stop() {
    if (std::exchange(stopped_, true)) return;
    // First the sources of work, then what does the work, the disks last.
    std::shared_ptr<ControlStream> control = StopControl();
    if (service_) service_->Stop();
    tuner_.Stop();
    if (work_) work_->Stop();
    local_reads_.reset();  // after all that ask QuietNanos
    if (executor_) executor_->Stop();
    if (readers_) readers_->Stop();
    if (cold_reads_) cold_reads_->threads().Stop();
    control.reset();
    executor_.reset();
    copier_.reset();
    peers_.reset();
    staging_peers_.reset();
    relay_peers_.reset();
    fragment_peers_.reset();
    if (peer_loop_) peer_loop_->Stop();
    // Answers of flushes are posted to the loops: the disks go while those still run.
    disks_.reset();
    for (const auto& loop : loops_) loop->Stop();
    service_.reset();
    loops_.clear();
  }

  const std::string& data_address() const { return address_; }
  uint16_t port() const { return service_->port(); }
  DiskSet& disks() { return *disks_; }
  const identity::Keyring& keyring() const { return *keyring_; }
  AccessPolicy& access() { return access_; }
  Scrubber& scrubber() { return work_->scrubber(); }
  Forwarder::Stats relay_stats() const { return forwarder_.stats(); }
  const net::CompressionCounters& compression() const { return compression_; }
  size_t queued_reads() const { return readers_->queued(); }
  bool registered() const {
    std::lock_guard lock(mu_);
    return control_ && control_->registered();
  }

 private:
  Status OpenKeyring(Uuid cluster) {
    const KnownSecurity known = SecurityKeeper(disks_->ReadableDirectories()).Get();
    CAIRN_ASSIGN_OR_RETURN(keyring_, identity::Keyring::Open({.purpose = identity::Purpose::kChunkserver,
                                                              .directory = options_.identity,
                                                              .masters = options_.control.masters,
                                                              .cluster = cluster,
                                                              .enforced = known.enforced,
                                                              .issuer_uid = known.issuer_uid}));
    options_.data.security = options_.control.keyring = keyring_;
    return Status::Ok();
  }

  // Since a program last waited for this server. One that deletes does so through the master.
  int64_t QuietNanos() const {
    // Who reads from the files asks for nothing; he hangs up after ten seconds without a read.
    if (local_reads_ != nullptr && local_reads_->connections() > 0) return 0;
    const int64_t now_ns = clock_->NowNanos();
    return std::min(pace_.QuietNanos(now_ns), now_ns - delete_ns_.load(std::memory_order_relaxed));
  }

  std::shared_ptr<ControlStream> Control() const {
    std::lock_guard lock(mu_);
    return control_;
  }

  void ReportDamage(ChunkId chunk, uint64_t offset, uint64_t length, const std::string& detail, ServerId holder = {}) {
    if (const auto control = Control()) control->ReportDamage(chunk, offset, length, detail, holder);
  }

  // With connections of its own: a read of a fragment must not queue behind a staged read that waits for it.
  void StartDecoding(net::DataClientOptions peers) {
    peers.name = "chunkserver for fragments";
    fragment_peers_ = std::make_unique<net::DataClient>(peer_loop_->loop(), peers);
    const auto read = [this](const net::Peer& peer, const wire::ReadRequest& request, net::DataClient::Callback done) {
      fragment_peers_->CallBulk(peer, wire::MessageType::kRead, net::SharedBytes::Own(wire::Encode(request)), {},
                                clock_->NowNanos() + options_.copier.request_timeout_ms * kNanosPerMilli, std::move(done));
    };
    const auto damaged = [this](ChunkId fragment, ServerId holder, uint64_t offset) {
      ReportDamage(fragment, offset, kBlockBytes, "a decoder got wrong bytes from " + ToString(holder), holder);
    };
    fragments_.emplace(FragmentReader::Ports{read, damaged, clock_});
    options_.data.cold = &cold_reads_.emplace(disks_.get(), &*fragments_, clock_, [this](ChunkId chunk) {
      if (const auto control = Control()) control->LocateStripe(chunk);
    });
  }

  // Share of the time that the event loops worked since the last heartbeat.
  uint32_t Load() {
    const int64_t now = clock_->NowNanos();
    int64_t busy = 0;
    for (const auto& loop : loops_) busy += loop->loop()->BusyNanos();
    const int64_t span = (now - load_at_ns_) * static_cast<int64_t>(loops_.size());
    const int64_t used = busy - load_busy_ns_;
    load_at_ns_ = now;
    load_busy_ns_ = busy;
    return span <= 0 ? 0 : static_cast<uint32_t>(std::clamp<int64_t>(used * 1000 / span, 0, 1000));
  }

  ServerOptions options_;
  const Clock* const clock_;
  std::shared_ptr<identity::Keyring> keyring_;
  AccessPolicy access_{{.enforced = [this] { return keyring_->mode() == security::Mode::kEnforced; },
                        .enforced_since_ns = [this] { return keyring_->enforced_since_ns(); }}};
  CopyPace pace_;
  net::CompressionCounters compression_;
  std::atomic<int64_t> delete_ns_{0};  // when the last tombstone was asked for
  std::vector<std::unique_ptr<net::EventLoopThread>> loops_;
  std::unique_ptr<DiskSet> disks_;
  std::unique_ptr<ServerIdentity> identity_;
  std::unique_ptr<WorkerPool> readers_;
  std::unique_ptr<LocalReadServer> local_reads_;  // null: there are none
  std::unique_ptr<DataService> service_;
  std::unique_ptr<net::EventLoopThread> peer_loop_;
  std::unique_ptr<net::DataClient> peers_;
  std::unique_ptr<net::DataClient> staging_peers_;
  std::unique_ptr<net::DataClient> relay_peers_;
  std::unique_ptr<net::DataClient> fragment_peers_;
  std::optional<FragmentReader> fragments_;
  std::optional<ColdReads> cold_reads_;
  Forwarder forwarder_{[this](const net::Peer& peer, net::SharedBytes meta, net::SharedBytes payload, net::DataClient::Callback done) {
    relay_peers_->CallBulk(peer, wire::MessageType::kPush, std::move(meta), std::move(payload),
                           peer_loop_->loop()->clock()->NowNanos() + kForwardTimeoutNanos, std::move(done));
  }, options_.peer_lanes};
  std::unique_ptr<Copier> copier_;
  MetadataCopies metadata_copies_{[this] { return disks_->States(); }, clock_};
  std::unique_ptr<CommandExecutor> executor_;
  std::mutex change_mu_;  // held to change the disks or their rates; taken before mu_
  std::optional<DiskWork> work_;
  WorkerPool tuner_{"settings", 1, 1};
  const DamageSink damage_ = [this](ChunkId chunk, uint64_t offset, uint64_t length, const std::string& detail) {
    ReportDamage(chunk, offset, length, detail);
  };
  std::function<void(const Status&)> refused_;
  std::string address_;
  bool stopped_ = false;
  int64_t load_at_ns_ = 0;    // of the control stream's writer
  int64_t load_busy_ns_ = 0;  // likewise

  mutable std::mutex mu_;
  std::shared_ptr<ControlStream> control_;  // guarded by mu_
  std::string reload_problem_;              // guarded by mu_
  proto::ClusterSettings settings_;         // guarded by mu_; those in force
};

ChunkServer::ChunkServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
ChunkServer::~ChunkServer() = default;

Result<std::unique_ptr<ChunkServer>> ChunkServer::Start(ServerOptions options, std::vector<Disk> disks,
                                                        std::function<void(const Status&)> refused,
                                                        const Clock* clock) {
  auto impl = std::make_unique<Impl>(std::move(options), clock);
  CAIRN_RETURN_IF_ERROR(impl->Start(std::move(disks), std::move(refused)));
  return std::unique_ptr<ChunkServer>(new ChunkServer(std::move(impl)));
}

void ChunkServer::Stop() { impl_->Stop(); }
void ChunkServer::ChangeDisks(DiskChanges changes) { impl_->ChangeDisks(std::move(changes)); }
const std::string& ChunkServer::data_address() const { return impl_->data_address(); }
uint16_t ChunkServer::port() const { return impl_->port(); }
DiskSet& ChunkServer::disks() { return impl_->disks(); }
const identity::Keyring& ChunkServer::keyring() const { return impl_->keyring(); }
bool ChunkServer::registered() const { return impl_->registered(); }
AccessPolicy& ChunkServer::access() { return impl_->access(); }
Scrubber& ChunkServer::scrubber() { return impl_->scrubber(); }
Forwarder::Stats ChunkServer::relay_stats() const { return impl_->relay_stats(); }
const net::CompressionCounters& ChunkServer::compression() const { return impl_->compression(); }
size_t ChunkServer::queued_reads() const { return impl_->queued_reads(); }

}  // namespace cairn::chunkserver
