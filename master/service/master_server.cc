#include "master/service/master_server.h"

#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/service_type.h>

#include <atomic>
#include <chrono>
#include <future>

#include "common/daemon.h"
#include "common/log.h"
#include "common/net/address.h"
#include "common/net/buffer_pool.h"
#include "common/net/event_loop.h"
#include "master/leader/components.h"
#include "master/leader/leader.h"
#include "master/log/event_log.h"
#include "master/log/local_log.h"
#include "master/log/log_syncer.h"
#include "master/service/address_prober.h"
#include "master/service/admin_wiring.h"
#include "master/service/connections.h"
#include "master/service/service_port.h"
#include "master/service/services.h"
#include "master/service/status_metrics.h"
#include "master/service/utf8_responses.h"

namespace cairn::master {
namespace {

constexpr int kMaxMessageBytes = 16 << 20;
constexpr size_t kIdleReceiveBytes = 16u << 20;
constexpr size_t kOtherConnections = 4096;        // chunkservers, administration
constexpr size_t kOtherConnectionsOfHost = 256;
constexpr int kMaxCallsOfConnection = 64;
constexpr int kGrpcHandshakeMs = 10'000;

}  // namespace

struct MasterServer::State {
  metrics::Registry registry;  // outlives what counts
  std::unique_ptr<MetaStore> store;
  std::unique_ptr<LocalLog> log;
  std::unique_ptr<Leader> leader;
  std::unique_ptr<grpc::Service> admin;
  std::unique_ptr<grpc::Server> server;
  std::function<void(const Status&)> on_failure;
  std::string cluster_id;
  std::unique_ptr<LogSyncer> syncer;
  net::BufferPool pool{kIdleReceiveBytes};
  // The core's thread. It also serves the sessions' sockets: a request is received, carried out and answered
  // without changing threads.
  std::unique_ptr<net::EventLoopThread> core_loop;
  std::unique_ptr<ServicePort> port;
  std::unique_ptr<AddressProber> prober;
  std::unique_ptr<StatusMetrics> status_metrics;
  std::unique_ptr<metrics::Endpoint> endpoint;
  std::unique_ptr<console::Console> console;
  std::unique_ptr<BackupSchedule> backups;
  std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> acceptor;
  std::atomic<bool> round_due{false};
  // Of the core's thread:
  std::unique_ptr<SessionConnections> sessions;
  GrpcConnections grpc_connections;
  bool failed = false;
  net::EventLoop::TimerId next_round = 0;
  std::atomic<bool> stopping{false};
  bool stopped = false;

  // Any thread: something waits for the core.
  void WakeCore() {
    if (round_due.exchange(true)) return;
    net::EventLoop* loop = core_loop->loop();
    // After everything that arrived in this turn of the loop, so that it shares one commit.
    if (loop->InLoopThread()) {
      loop->Defer([this] { Round(); });
    } else {
      loop->Post([this, loop] { loop->Defer([this] { Round(); }); });
    }
  }

  void Round() {
    round_due = false;
    if (failed || stopping.load(std::memory_order_relaxed)) return;
    const Status status = leader->RunOnce(0);
    if (!status.ok()) {
      failed = true;
      CAIRN_LOG(Error, "the master cannot go on: {}", status.ToString());
      if (on_failure) on_failure(status);
      return;
    }
    if (!leader->inbox().empty()) WakeCore();
    net::EventLoop* loop = core_loop->loop();
    loop->CancelTimer(next_round);
    next_round = loop->AddTimer(leader->NextWakeup(), [this] { Round(); });
  }

  // The loop's wake-ups are in the core's time.
  void StartLoop(const Clock* clock) {
    core_loop = std::make_unique<net::EventLoopThread>("core", clock);
    leader->inbox().SetWaker([this] { WakeCore(); });
  }

  Status Listen(const MasterServerOptions& options) {
    ServicePort::Handlers handlers;
    handlers.session = [this](net::Socket socket, std::string peer, std::shared_ptr<void> slot) {
      sessions->Serve(std::move(socket), std::move(peer), std::move(slot));
    };
    handlers.grpc = [this](net::Socket socket, const std::string& peer) {
      if (!grpc_connections.Admit(socket, net::HostOf(peer))) {
        CAIRN_LOG(Warning, "a connection of {} for administration is refused: {} are open", peer, grpc_connections.size());
        return;
      }
      grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters connection;
      connection.fd = socket.Release();
      acceptor->HandleNewConnection(&connection);
    };
    sessions = std::make_unique<SessionConnections>(&leader->inbox(), core_loop->loop(), &pool);
    port = std::make_unique<ServicePort>(core_loop->loop(), options.core.max_sessions + kOtherConnections,
                                         options.core.max_sessions_per_host + kOtherConnectionsOfHost, std::move(handlers));
    CAIRN_RETURN_IF_ERROR(port->Start(options.listen));
    core_loop->loop()->Post([this] { sessions->StartSweep([this] { return port->TakeRefused(); }); });
    return Status::Ok();
  }

  // Clients see at once that this master is gone, instead of waiting for their next renewal.
  void CloseSessions() {
    std::promise<void> closed;
    core_loop->loop()->Post([this, &closed] {
      if (sessions != nullptr) {
        sessions->StopSweep();
        sessions->CloseAll(Status(StatusCode::kUnavailable, "the master shuts down"));
      }
      closed.set_value();
    });
    closed.get_future().wait();
  }

  void ScheduleBackups(const BackupOptions& options, const Clock* clock) {
    const auto changed = [this](const BackupState& now) {
      leader->inbox().Post([now, &own = leader->parts()] {
        if (!now.error.empty() && own.backups.error.empty())
          own.events.Add(Severity::kError, "backup.failed", "the scheduled backup failed: " + now.error);
        own.backups = now;
      });
    };
    backups = std::make_unique<BackupSchedule>(options, store.get(), clock,
                                               BackupSchedule::Callbacks{[this] { return leader->parts().gate.open(); }, changed});
  }

  void StartSyncer(int64_t period_ms) {
    syncer = std::make_unique<LogSyncer>(log.get(), period_ms, [this](const Status& status) {
      if (status.ok()) return leader->inbox().Wake();
      CAIRN_LOG(Error, "sync of the metadata log failed: {}", status.ToString());
      if (on_failure) on_failure(status);
      stopping = true;
    });
    log->SetSyncRequest([this] { syncer->Request(); });
  }
};

Result<std::unique_ptr<MasterServer>> MasterServer::Start(const MasterServerOptions& options,
                                                          std::unique_ptr<MetaStore> store,
                                                          const Clock* clock,
                                                          std::function<void(const Status&)> on_failure) {
  std::unique_ptr<MasterServer> master(new MasterServer());
  master->state_ = std::make_unique<State>();
  State& state = *master->state_;
  state.store = std::move(store);
  state.on_failure = std::move(on_failure);
  CoreOptions core_options = options.core;
  if (core_options.boot_id.empty()) core_options.boot_id = BootIdentity();
  if (!options.metrics.address.empty() || !options.console.address.empty()) core_options.metrics = &state.registry;
  state.log = std::make_unique<LocalLog>(
      state.store.get(), LocalLog::Options{.sync_always = core_options.metadata_sync_always, .boot_id = core_options.boot_id});
  state.leader = std::make_unique<Leader>(core_options, state.log.get(), clock);
  Components& parts = state.leader->parts();
  CAIRN_RETURN_IF_ERROR(state.leader->Start());
  state.cluster_id = parts.identity.cluster_id;
  state.admin = MakeAdminService(AdminRoutesOf(parts, *state.store), MetadataCheckDepsOf(parts, *state.store), options.admin_token);

  grpc::ServerBuilder builder;
  KeepResponsesUtf8(builder);
  // Connections come from the port that gRPC shares with the sessions.
  state.acceptor = builder.experimental().AddExternalConnectionAcceptor(
      grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD,
      grpc::InsecureServerCredentials());
  builder.RegisterService(state.admin.get());
  builder.SetMaxReceiveMessageSize(kMaxMessageBytes);
  builder.SetMaxSendMessageSize(kMaxMessageBytes);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_BDP_PROBE, 0);
  builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, kMaxCallsOfConnection);
  builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, kGrpcHandshakeMs);
  // Peers that vanished without closing are found within seconds; theirs are allowed to look for us as often.
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, 10'000);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 10'000);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 1'000);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
  state.server = builder.BuildAndStart();
  if (state.server == nullptr) return Status(StatusCode::kIoError, "gRPC does not start");
  state.StartLoop(clock);
  state.StartSyncer(options.core.metadata_sync_ms);
  state.WakeCore();
  CAIRN_RETURN_IF_ERROR(state.Listen(options));
  if (options.address_probe_ms > 0) {
    state.prober = std::make_unique<AddressProber>(state.core_loop->loop(), &parts.servers, state.store->cluster(),
                                                   options.address_probe_ms);
  }
  state.status_metrics = std::make_unique<StatusMetrics>(state.registry, &parts.inbox, &parts.status_admin);
  CAIRN_ASSIGN_OR_RETURN(state.endpoint, metrics::Endpoint::Start(options.metrics, state.registry));
  CAIRN_ASSIGN_OR_RETURN(state.console,
                         console::Console::Start(options.console, options.admin_token,
                                                 state.server->InProcessChannel(grpc::ChannelArguments()),
                                                 state.registry, clock));
  if (!options.backups.directory.empty()) state.ScheduleBackups(options.backups, clock);
  return master;
}

MasterServer::~MasterServer() { Stop(); }

int MasterServer::port() const { return state_->port->port(); }
int MasterServer::console_port() const { return state_->console == nullptr ? 0 : state_->console->port(); }
const std::string& MasterServer::cluster_id() const { return state_->cluster_id; }

void MasterServer::Stop() {
  State& state = *state_;
  if (state.stopped) return;
  state.stopped = true;
  state.backups.reset();
  state.console.reset();
  state.endpoint.reset();
  state.status_metrics.reset();
  if (state.port != nullptr) state.port->Stop();
  if (state.server != nullptr) {
    // Streams never end by themselves: give answers under way a moment, then cancel.
    state.server->Shutdown(std::chrono::system_clock::now() + std::chrono::milliseconds(300));
  }
  state.stopping = true;
  if (state.core_loop != nullptr) state.CloseSessions();
  state.leader->inbox().Close();
  if (state.core_loop != nullptr) state.core_loop->Stop();
  state.syncer.reset();
  state.server.reset();
  state.admin.reset();
  state.port.reset();
  const Status status = state.log->Close();
  if (!status.ok()) CAIRN_LOG(Error, "sync of the metadata log at the end failed: {}", status.ToString());
  state.prober.reset();
  state.leader.reset();
  state.log.reset();
  state.core_loop.reset();  // with the sessions' connections
  if (status.ok()) state.store->Settle();
  state.store.reset();
}

}  // namespace cairn::master
