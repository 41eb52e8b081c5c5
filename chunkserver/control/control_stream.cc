#include "chunkserver/control/control_stream.h"

#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <mutex>
#include <set>
#include <thread>
#include <unordered_map>
#include <utility>

#include "chunkserver/control/closed_epochs_keeper.h"
#include "chunkserver/control/directory_keeper.h"
#include "chunkserver/control/history_keeper.h"
#include "chunkserver/control/outbox.h"
#include "chunkserver/control/proto_values.h"
#include "chunkserver/control/security_keeper.h"
#include "common/discovery/leader_finder.h"
#include "common/escape.h"
#include "common/features.h"
#include "common/log.h"
#include "common/net/message_socket.h"
#include "common/wire/frame.h"
#include "proto/cairn/cluster.pb.h"
#include "chunkserver/control/peer_prober.h"

namespace cairn::chunkserver {
namespace {

// In ASCII, since a string field that is not UTF-8 would make the registration unreadable.
std::string HostName() {
  char buffer[256] = {};
  std::string name = gethostname(buffer, sizeof buffer - 1) == 0 ? buffer : "";
  std::ranges::replace_if(name, [](char c) { return c < ' ' || c > '~'; }, '?');
  return name;
}

constexpr int64_t kConnectMillis = 3'000;
constexpr uint32_t kMinHeartbeatMs = 50;
constexpr uint32_t kMaxHeartbeatMs = 10'000;
// With several masters, the answers to heartbeats also show that the leader is alive.
constexpr uint32_t kWatchfulHeartbeatMs = 1'000;
constexpr int64_t kLeaderSilenceMs = 1'500;
constexpr int64_t kTellAgainNanos = 300 * kNanosPerSecond;
constexpr int64_t kDamageRepeatNanos = 10 * kNanosPerSecond;
constexpr size_t kMaxDamageRemembered = 4096;

// A refusal that trying again cannot change.
bool IsFinal(StatusCode code) {
  return code == StatusCode::kWrongCluster || code == StatusCode::kVersionMismatch;
}

// Messages on one connection. The reader answers quick commands itself, beside the writer of everything else.
class Stream {
 public:
  Stream(std::unique_ptr<net::MessageSocket> socket, const identity::Keyring* keyring) : socket_(std::move(socket)), keyring_(keyring) {}

  bool Write(const proto::ChunkserverMessage& message) {
    std::lock_guard lock(mu_);
    outgoing_.resize(message.ByteSizeLong());
    return message.SerializeToArray(outgoing_.data(), static_cast<int>(outgoing_.size())) &&
           socket_->Write(outgoing_);
  }
  bool Read(proto::MasterToChunkserver* message) {
    if (keyring_ != nullptr) identity::EndIfPlaintextIsOver(*keyring_, *socket_);
    const auto bytes = socket_->Read();
    if (!bytes) return false;
    if (message->ParseFromArray(bytes->data(), static_cast<int>(bytes->size()))) return true;
    socket_->Break(Status(StatusCode::kMalformed, "a message of the master does not decode"));
    return false;
  }
  void Cancel() { socket_->Cancel(); }
  bool encrypted() const { return socket_->tls() != nullptr; }
  Status Why() const {
    const Status end = socket_->end();
    return end.ok() ? Status(StatusCode::kUnavailable, "the master ended the stream") : end;
  }

 private:
  const std::unique_ptr<net::MessageSocket> socket_;
  const identity::Keyring* const keyring_;  // may be null
  std::mutex mu_;
  std::vector<std::byte> outgoing_;  // guarded by mu_
};

}  // namespace

class ControlStream::Impl : public std::enable_shared_from_this<Impl> {
 public:
  Impl(DiskSet* disks, ServerIdentity* identity, CommandExecutor* executor, const Clock* clock,
       ControlStreamOptions options, Callbacks callbacks)
      : disks_(disks),
        identity_(identity),
        executor_(executor),
        clock_(clock),
        options_(std::move(options)),
        callbacks_(std::move(callbacks)),
        history_(disks->ReadableDirectories()),
        directory_(disks->ReadableDirectories()),
        restores_(disks->ReadableDirectories(), "RESTORES"),
        closed_(disks->ReadableDirectories()),
        known_security_(disks->ReadableDirectories()),
        finder_({.addresses = options_.masters,
                 .cluster_id = identity->Get().cluster ? identity->Get().cluster.ToString() : "",
                 .remembered = directory_.Get(),
                 .backoff_min_ms = options_.backoff_min_ms,
                 .backoff_max_ms = options_.backoff_max_ms,
                 .pause_after_loss_ms = options_.backoff_min_ms,
                 .silence_ms = kLeaderSilenceMs,
                 .prober = identity::ProberOf(options_.keyring),
                 .further_addresses = identity::NewMastersOf(options_.keyring)}) {}

  void Start() {
    restores_.Set(restores_.Get());  // for disks that are new
    closed_.Set(disks_->closed_below());
    if (options_.probe_peers) prober_.emplace(options_.keyring, clock_);
    thread_ = std::thread([this] {
      pthread_setname_np(pthread_self(), "control");
      Run();
    });
  }

  void Stop() {
    {
      std::lock_guard lock(mu_);
      stopping_ = true;
      if (stream_ != nullptr) stream_->Cancel();
    }
    finder_.Stop();
    if (thread_.joinable()) thread_.join();
    prober_.reset();
  }

  bool registered() const { return registered_; }

  void LocateStripe(ChunkId chunk) {
    std::unique_lock lock(mu_);
    const std::shared_ptr<Outbox> outbox = registered_ ? outbox_ : nullptr;
    lock.unlock();
    proto::ChunkserverMessage message;
    message.set_locate_stripe(chunk.value());
    if (outbox) (void)outbox->TryPush(std::move(message));
  }

  void ReportDamage(ChunkId chunk, uint64_t offset, uint64_t length, const std::string& detail, ServerId holder) {
    std::shared_ptr<Outbox> outbox;
    {
      std::lock_guard lock(mu_);
      if (!registered_) return;
      const int64_t now = clock_->NowNanos();
      if (damage_told_.size() >= kMaxDamageRemembered) damage_told_.clear();
      const auto [told, first] = damage_told_.emplace(chunk, now);
      if (!first && now - told->second < kDamageRepeatNanos) return;
      told->second = now;
      outbox = outbox_;
    }
    CAIRN_LOG(Error, "chunk {}: damage at {}: {}", ToString(chunk), offset, detail);
    proto::ChunkserverMessage message;
    proto::DamageReport* damage = message.mutable_damage();
    damage->set_chunk(chunk.value());
    damage->set_offset(offset);
    damage->set_length(length);
    damage->set_holder(holder.value());
    damage->set_detail(EscapeInvalidUtf8(detail));
    if (outbox) (void)outbox->TryPush(std::move(message));
  }

 private:
  void Run() {
    using Outcome = discovery::LeaderFinder::Outcome;
    std::pair<std::string, StatusCode> last_trouble;
    int64_t told_ns = 0;
    while (!Stopping()) {
      was_registered_ = false;
      const Result<std::string> next = finder_.Next();
      const std::string master = next.ok() ? *next : "that leads";
      const Status ended = next.ok() ? OneStream(master) : next.status();
      if (next.ok()) finder_.Ended(was_registered_ ? Outcome::kServed : Outcome::kFailed);
      if (Stopping()) return;
      if (IsFinal(ended.code()) && !ever_registered_) {
        callbacks_.refused(ended.WithContext("master " + master));
        return;
      }
      // The same trouble is told now and then, not every second for a week.
      const int64_t now = clock_->NowNanos();
      const auto trouble = std::make_pair(master, ended.code());
      if (trouble != last_trouble || was_registered_ || now - told_ns >= kTellAgainNanos) {
        CAIRN_LOG(Warning, "no connection to the master {}: {}; trying again", master, ended.message());
        last_trouble = trouble;
        told_ns = now;
      }
    }
  }

  bool Stopping() const {
    std::lock_guard lock(mu_);
    return stopping_;
  }

  // From connecting to the end of the stream; the reason why it ended.
  Status OneStream(const std::string& master) {
    CAIRN_ASSIGN_OR_RETURN(auto socket,
                           net::MessageSocket::Connect(master, {.connect_timeout_ms = kConnectMillis,
                                                                .silence_ms = options_.silence_ms,
                                                                .chunkserver = true,
                                                                .give_up = [this] { return finder_.ShouldLeave(); },
                                                                .security = options_.keyring}));
    auto stream = std::make_shared<Stream>(std::move(socket), options_.keyring.get());
    {
      std::lock_guard lock(mu_);
      if (stopping_) return Status(StatusCode::kCancelled, "shutting down");
      stream_ = stream;
    }
    finder_.Connected([stream] { stream->Cancel(); });
    const Status why = Converse(master, stream);
    if (options_.keyring && why.code() == StatusCode::kAccessDenied) options_.keyring->Refused();
    stream->Cancel();
    std::lock_guard lock(mu_);
    stream_ = nullptr;
    registered_ = false;
    outbox_.reset();
    return why;
  }

  Status Converse(const std::string& master, const std::shared_ptr<Stream>& stream) {
    const int64_t sent_ns = clock_->NowNanos();
    // What the master sent before it closed says more than a failed write.
    (void)stream->Write(MakeRegister());
    proto::MasterToChunkserver message;
    if (!stream->Read(&message)) return stream->Why();
    if (!message.has_register_reply())
      return Status(StatusCode::kMalformed, "the master's first message is no answer to the registration");
    CAIRN_RETURN_IF_ERROR(TakeRegistration(message.register_reply()));
    TakeMode(master, *stream, message.register_reply().security().mode());
    if (options_.access != nullptr) {
      options_.access->Update(message.register_reply().security());
      options_.access->Confirm(sent_ns);
    }
    const uint32_t heartbeat_ms = std::clamp(
        message.register_reply().heartbeat_ms() == 0 ? 1000 : message.register_reply().heartbeat_ms(),
        kMinHeartbeatMs, message.register_reply().directory().log_id() == 0 ? kMaxHeartbeatMs : kWatchfulHeartbeatMs);

    auto outbox = std::make_shared<Outbox>(options_.max_queued_messages);
    {
      std::lock_guard lock(mu_);
      outbox_ = outbox;
      registered_ = true;
      damage_told_.clear();
    }
    ever_registered_ = was_registered_ = true;
    std::thread writer([this, stream, outbox, heartbeat_ms] { Write(*stream, outbox.get(), heartbeat_ms); });
    const bool by_digests = Features::SharedWith(message.register_reply().features()).Has(Feature::kReplicaDigests);
    std::thread reporter([this, outbox, by_digests] { by_digests ? OfferDigests(outbox.get()) : Report(outbox.get()); });
    std::thread answerer;  // of the one question for which all replicas are looked at
    while (stream->Read(&message)) {
      finder_.Heard();
      if (message.has_directory() && !TakeDirectory(identity_->Get().cluster, message.directory()).ok()) break;
      if (options_.access != nullptr && message.has_security()) options_.access->Update(message.security());
      if (options_.access != nullptr && message.has_heartbeat_reply()) options_.access->Confirm(message.heartbeat_reply().sent_nanos());
      if (message.has_command()) Execute(*stream, outbox, std::move(*message.mutable_command()));
      if (message.has_stripe() && callbacks_.stripe) callbacks_.stripe(std::move(*message.mutable_stripe()));
      if (message.has_heartbeat_reply()) TakeHeartbeatReply(message.heartbeat_reply());
      for (const uint64_t chunk : message.classes().chunks()) disks_->TakeClass(ChunkId{chunk}, message.classes().storage_class());
      if (message.has_written_in()) CloseEpochs(message.written_in());
      if (message.has_written_in() && !answerer.joinable()) {
        answerer = std::thread([this, outbox, epochs = message.written_in().epochs()] { TellWrittenIn(epochs, outbox.get()); });
      }
      for (const auto& [server, address] : message.peers().by_server()) {
        if (callbacks_.peer) callbacks_.peer(ServerId{server}, address);
        if (prober_) prober_->SetServer(ServerId{server}, address);
      }
      if (message.has_security()) TakeMode(master, *stream, message.security().mode());
      if (message.has_history()) history_.Set(message.history());
      if (message.has_set_log_level()) TakeLogLevel(message.set_log_level().level());
    }
    const Status why = stream->Why();
    if (options_.balancer != nullptr) options_.balancer->SetOrder({});
    outbox->Close();
    stream->Cancel();  // a writer that waits for the transport
    writer.join();
    reporter.join();
    if (answerer.joinable()) answerer.join();
    return why;
  }

  void Execute(Stream& stream, const std::shared_ptr<Outbox>& outbox, proto::Command command) {
    proto::ChunkserverMessage answer;
    if (executor_->ExecuteNow(command, answer.mutable_result())) {
      if (!stream.Write(answer)) stream.Cancel();
      return;
    }
    executor_->Execute(std::move(command), [outbox](proto::CommandResult result) {
      proto::ChunkserverMessage later;
      *later.mutable_result() = std::move(result);
      (void)outbox->Push(std::move(later));  // a broken stream: the master asks again on the next one
    });
  }

  proto::ChunkserverMessage MakeRegister() const {
    const IdentityValues own = identity_->Get();
    proto::ChunkserverMessage message;
    proto::Register* request = message.mutable_register_();
    request->set_wire_version(wire::kWireVersion);
    if (own.cluster) request->set_cluster_id(own.cluster.ToString());
    request->set_server_uuid(own.server_uuid.ToString());
    request->set_server(own.server.value());
    request->set_data_address(EscapeInvalidUtf8(options_.data_address));
    request->set_zone(EscapeInvalidUtf8(options_.zone));
    request->set_rack(EscapeInvalidUtf8(options_.rack));
    request->set_host_id(EscapeInvalidUtf8(options_.host_id));
    request->set_host_name(options_.host_name.empty() ? HostName() : EscapeInvalidUtf8(options_.host_name));
    request->set_boot_id(own.boot.ToString());
    request->set_incarnation(own.incarnation);
    request->set_version(options_.version);
    request->set_answers_written_in(true);
    request->set_features(Features::Own().bits());
    request->set_max_feature_level(kMaxFeatureLevel);
    if (const auto mark = history_.Get()) *request->mutable_history() = *mark;
    if (auto restores = KeptRestores(); !restores.restores().empty()) *request->mutable_restores() = std::move(restores);
    for (const Uuid& disk : options_.retired_disks) request->add_retired_disks(disk.ToString());
    for (const DiskStatus& disk : disks_->States()) ToProto(disk, request->add_disks());
    return message;
  }

  Status TakeRegistration(const proto::RegisterReply& reply) {
    CAIRN_RETURN_IF_ERROR(FromProto(reply.status()));
    const IdentityValues own = identity_->Get();
    Uuid cluster;
    const ServerId server{reply.server()};
    if (!Uuid::Parse(reply.cluster_id(), &cluster) || !cluster || !server) {
      return Status(StatusCode::kMalformed, "the master's registration names no cluster or no server id");
    }
    if (own.cluster && (own.cluster != cluster || (own.server && own.server != server))) {
      return Status(StatusCode::kWrongCluster,
                    "our data belongs to " + ToString(own.server) + " of cluster " + own.cluster.ToString() +
                        ", but the master says " + ToString(server) + " of cluster " + cluster.ToString());
    }
    const auto awaits_adoption = [](const DiskStatus& disk) { return static_cast<bool>(disk.former_server); };
    if (!reply.disks_adopted() && std::ranges::any_of(disks_->States(), awaits_adoption))
      return Status(StatusCode::kVersionMismatch, "the master is too old for --adopt: upgrade it first");
    CAIRN_RETURN_IF_ERROR(TakeDirectory(cluster, reply.directory()));
    CAIRN_RETURN_IF_ERROR(disks_->SetIdentity(cluster, own.server_uuid, server));
    missing_disks_taken_ = reply.missing_disks_size() > 0;
    if (reply.missing_disks_size() > 0) {
      std::string missing;
      for (const std::string& disk : reply.missing_disks()) missing += (missing.empty() ? "" : ", ") + disk;
      CAIRN_RETURN_IF_ERROR(disks_->Distrust("disks of this server are not among its data directories any more, or had failed (" +
                                             missing + ")"));
    }
    TakeDrains(reply);
    if (reply.epoch_floor() != 0) CAIRN_RETURN_IF_ERROR(disks_->SetEpochFloor(Epoch{reply.epoch_floor()}));
    disks_->move_targets().SetTrashMargin(std::nullopt);
    disks_->MasterAnswered();
    identity_->Join(cluster, server);
    callbacks_.joined(cluster, server);
    CAIRN_LOG(Info, "registered as {} in cluster {}", ToString(server), cluster.ToString());
    return Status::Ok();
  }

  Status TakeDirectory(Uuid cluster, const proto::MasterDirectory& directory) {
    CAIRN_RETURN_IF_ERROR(finder_.Accept(cluster.ToString(), directory));
    directory_.Set(finder_.directory());
    if (prober_) prober_->SetMasters(cluster, directory);
    return Status::Ok();
  }

  void TakeMode(const std::string& master, const Stream& stream, proto::SecurityMode mode) {
    if (!options_.keyring) return;
    options_.keyring->Told(master, identity::ModeFromWire(mode), stream.encrypted());
    KnownSecurity known{.enforced = options_.keyring->mode() == security::Mode::kEnforced};
    if (const auto facts = options_.keyring->facts(); facts && known.enforced) known.issuer_uid = facts->issuer_uid;
    known_security_.Set(known);
  }

  proto::SnapshotRestores KeptRestores() const {
    proto::SnapshotRestores restores;
    if (!restores.ParseFromString(restores_.Get())) restores.Clear();
    return restores;
  }

  void TakeHeartbeatReply(const proto::HeartbeatReply& reply) {
    disks_->move_targets().SetTrashMargin(reply.trash_margin_bytes());
    TakeDrains(reply);
    if (options_.balancer != nullptr) options_.balancer->SetOrder(reply.balance());
    if (callbacks_.settings) callbacks_.settings(reply.settings());
    if (reply.has_restores()) restores_.Set(reply.restores().SerializeAsString());
  }

  template <typename Reply>
  void TakeDrains(const Reply& reply) {
    if (options_.drainer != nullptr) options_.drainer->SetOrders(reply.drain_orders());
    std::set<Uuid> draining;
    for (const std::string& text : reply.draining_disks()) {
      Uuid disk;
      if (Uuid::Parse(text, &disk)) draining.insert(disk);
    }
    disks_->SetDraining(draining);
  }

  static void TakeLogLevel(const std::string& level) {
    if (SetLogLevel(level)) {
      LogLine(LogLevel::kError, "the log level is " + level + " from now on, as the master says");
    } else {
      CAIRN_LOG(Warning, "the master asks for an unknown log level");
    }
  }

  using Replicas = google::protobuf::RepeatedPtrField<proto::ReplicaInfoProto>;
  // Sends those that `wanted` chooses, in batches; `list` is where they stand in a message. *rest: the last one, which is not sent yet.
  // False: the stream has ended.
  bool SendReplicas(Outbox* outbox, const std::function<Replicas*(proto::ChunkserverMessage*)>& list,
                    const std::function<bool(const replication::ReplicaInfo&)>& wanted, proto::ChunkserverMessage* rest, Status* status) {
    bool alive = true;
    *status = disks_->ForEach([&](const replication::ReplicaInfo& info) {
      if (!wanted(info)) return alive = !outbox->closed();
      Replicas* replicas = list(rest);
      ToProto(info, replicas->Add());
      if (static_cast<size_t>(replicas->size()) < options_.report_batch) return true;
      alive = outbox->Push(std::exchange(*rest, {}));
      return alive;
    });
    return alive;
  }

  static void OfferDigests(Outbox* outbox) {
    proto::ChunkserverMessage message;
    message.mutable_report()->set_by_digests(true);
    (void)outbox->Push(std::move(message));
  }

  void Report(Outbox* outbox) {
    proto::ChunkserverMessage rest;
    Status status;
    uint64_t count = 0;
    const auto all = [&count](const replication::ReplicaInfo&) { return ++count > 0; };
    if (!SendReplicas(outbox, [](auto* message) { return message->mutable_report()->mutable_replicas(); }, all, &rest, &status)) return;
    if (!status.ok()) CAIRN_LOG(Error, "the replica report is incomplete: {}", status.message());
    rest.mutable_report()->set_last(status.ok());
    if (outbox->Push(std::move(rest))) CAIRN_LOG(Info, "reported {} replicas", count);
  }

  // So that the answer stays true. The limit may also fall, since this master gives out the epochs from there on.
  void CloseEpochs(const proto::WrittenInRequest& question) {
    if (question.epochs().empty() || !options_.rules.Hold(ServerRule::kForgottenIsClosed)) return;
    disks_->CloseEpochsBelow(Epoch(question.epochs().rbegin()->below()));
    closed_.Set(disks_->closed_below());
  }

  void TellWrittenIn(const google::protobuf::RepeatedPtrField<proto::EpochRange>& epochs, Outbox* outbox) {
    proto::ChunkserverMessage rest;
    Status status;
    const auto written_in = [&epochs](const replication::ReplicaInfo& info) {
      return std::any_of(epochs.begin(), epochs.end(), [epoch = info.accepted.epoch.value()](const proto::EpochRange& range) {
        return range.first() <= epoch && epoch < range.below();
      });
    };
    if (!SendReplicas(outbox, [](auto* message) { return message->mutable_written_in()->mutable_replicas(); }, written_in, &rest, &status)) return;
    if (!status.ok()) CAIRN_LOG(Error, "the report of writes from before the master's power cut is incomplete: {}", status.message());
    rest.mutable_written_in()->set_last(true);
    rest.mutable_written_in()->set_uncertain(!status.ok() || epochs.empty() || disks_->MayHaveForgottenSince(Epoch{epochs.begin()->first()}));
    (void)outbox->Push(std::move(rest));
  }

  void Write(Stream& stream, Outbox* outbox, uint32_t heartbeat_ms) {
    pthread_setname_np(pthread_self(), "control-out");
    const int64_t interval = heartbeat_ms * kNanosPerMilli;
    int64_t next = clock_->NowNanos();
    uint64_t number = 0;
    while (!outbox->closed()) {
      const int64_t now = clock_->NowNanos();
      bool sent = true;
      if (now >= next) {
        next = now + interval;
        sent = stream.Write(MakeHeartbeat(++number));
      } else if (auto message = outbox->Pop((next - now + kNanosPerMilli - 1) / kNanosPerMilli)) {
        sent = stream.Write(*message);
      }
      if (!sent) {
        stream.Cancel();
        outbox->Close();
        return;
      }
    }
  }

  proto::ChunkserverMessage MakeHeartbeat(uint64_t number) const {
    proto::ChunkserverMessage message;
    proto::Heartbeat* heartbeat = message.mutable_heartbeat();
    heartbeat->set_number(number);
    heartbeat->set_sent_nanos(clock_->NowNanos());
    if (options_.access != nullptr) heartbeat->set_key_generation(options_.access->newest_generation());
    heartbeat->set_load(callbacks_.load());
    heartbeat->set_serves_clients(callbacks_.serves_clients && callbacks_.serves_clients());
    if (callbacks_.traffic) *heartbeat->mutable_traffic() = callbacks_.traffic();
    heartbeat->set_wall_nanos(clock_->WallNanos());
    if (prober_) prober_->Report(heartbeat);
    if (options_.balancer != nullptr) *heartbeat->mutable_disk_moves() = options_.balancer->TakeReport();
    if (callbacks_.reload_problem) heartbeat->set_reload_problem(callbacks_.reload_problem());
    if (const auto kept = KeptRestores(); !kept.restores().empty()) heartbeat->set_newest_restore(kept.restores().rbegin()->chunks_below());
    heartbeat->set_missing_disks_taken(missing_disks_taken_);
    for (const ChunkId chunk : executor_->TakeAdvancingSyncs()) heartbeat->add_advancing_syncs(chunk.value());
    for (const DiskStatus& disk : disks_->States()) ToProto(disk, heartbeat->add_disks());
    return message;
  }

  DiskSet* const disks_;
  ServerIdentity* const identity_;
  CommandExecutor* const executor_;
  const Clock* const clock_;
  const ControlStreamOptions options_;
  const Callbacks callbacks_;
  HistoryKeeper history_;
  DirectoryKeeper directory_;
  KeptOnDisks restores_;
  ClosedEpochsKeeper closed_;
  SecurityKeeper known_security_;
  discovery::LeaderFinder finder_;
  std::optional<PeerProber> prober_;

  // Of the control thread.
  bool ever_registered_ = false;
  bool was_registered_ = false;
  bool missing_disks_taken_ = false;  // of this registration; constant while its writer runs
  std::thread thread_;

  mutable std::mutex mu_;
  bool stopping_ = false;                             // guarded by mu_
  std::shared_ptr<Stream> stream_;                    // guarded by mu_; the present one
  std::shared_ptr<Outbox> outbox_;                    // guarded by mu_
  std::unordered_map<ChunkId, int64_t> damage_told_;  // guarded by mu_
  std::atomic<bool> registered_{false};
};

ControlStream::ControlStream(DiskSet* disks, ServerIdentity* identity, CommandExecutor* executor,
                             const Clock* clock, ControlStreamOptions options, Callbacks callbacks)
    : impl_(std::make_shared<Impl>(disks, identity, executor, clock, std::move(options),
                                   std::move(callbacks))) {}

ControlStream::~ControlStream() { Stop(); }

void ControlStream::Start() { impl_->Start(); }
void ControlStream::Stop() { impl_->Stop(); }
void ControlStream::ReportDamage(ChunkId chunk, uint64_t offset, uint64_t length, const std::string& detail, ServerId holder) {
  impl_->ReportDamage(chunk, offset, length, detail, holder);
}
void ControlStream::LocateStripe(ChunkId chunk) { impl_->LocateStripe(chunk); }
bool ControlStream::registered() const { return impl_->registered(); }

}  // namespace cairn::chunkserver
