#include "master/service/master_server.h"

#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/service_type.h>

#include <chrono>

#include "common/admin_token.h"
#include "common/daemon.h"
#include "common/log.h"
#include "common/memory_limit.h"
#include "common/net/address.h"
#include "common/net/grpc_bridge.h"
#include "master/console/access.h"
#include "master/service/admin_gate.h"
#include "master/service/group_metrics.h"
#include "master/service/https_certificate.h"
#include "master/service/leadership.h"
#include "master/service/peer_channel.h"
#include "master/service/reception.h"
#include "master/service/services.h"
#include "master/service/serving_term.h"
#include "master/service/utf8_responses.h"

namespace cairn::master {
namespace {

constexpr int kMaxCallsOfConnection = 64;
constexpr int kGrpcHandshakeMs = 10'000;
constexpr int kMaxBlockingCalls = 128;
constexpr size_t kMaxGrpcBufferBytes = size_t{128} << 20;  // of all connections; beyond it gRPC cancels calls

}  // namespace

std::string AdvertisedAddress(const MasterServerOptions& options, int port) {
  const std::string& listen = options.listen;
  const std::string host = listen.substr(0, listen.rfind(':'));
  if (options.advertise.empty()) return host + ":" + std::to_string(port);
  const size_t colon = options.advertise.rfind(':');
  const bool has_port = colon != std::string::npos && options.advertise.find(']', colon) == std::string::npos &&
                        colon + 1 < options.advertise.size();
  if (has_port && options.advertise.substr(colon + 1) != "0") return options.advertise;
  return (has_port ? options.advertise.substr(0, colon) : options.advertise) + ":" + std::to_string(port);
}

struct MasterServer::State {
  State(const MasterServerOptions& options, const Clock& clock) : context(options, clock) {}

  Status StartGrpc();
  Status StartHttp();
  void ServeGrpc(int fd) const;

  MasterContext context;
  std::unique_ptr<Leadership> leadership;
  net::GrpcBridge bridge;
  HttpsCertificate https{context};
  std::string console_secret;
  std::unique_ptr<AdminGate> gate;
  std::unique_ptr<grpc::Service> admin;
  std::unique_ptr<grpc::Service> masters;
  std::unique_ptr<grpc::Server> server;
  std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> acceptor;
  std::unique_ptr<Reception> reception;
  std::unique_ptr<GroupMetrics> group_metrics;
  std::unique_ptr<metrics::Endpoint> endpoint;
  std::unique_ptr<console::Console> console;
  bool stopped = false;
};

Status MasterServer::State::StartGrpc() {
  CAIRN_ASSIGN_OR_RETURN(console_secret, RandomHex(32));
  gate = std::make_unique<AdminGate>(context, bridge, console_secret);
  admin = MakeAdminRouter(context, *leadership, *gate);
  masters = MakeMasterService(context, *leadership, *gate);
  grpc::ServerBuilder builder;
  KeepResponsesUtf8(builder);
  // Connections come from the port that gRPC shares with the sessions.
  acceptor = builder.experimental().AddExternalConnectionAcceptor(
      grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD,
      grpc::InsecureServerCredentials());
  builder.RegisterService(admin.get());
  builder.RegisterService(masters.get());
  builder.SetResourceQuota(grpc::ResourceQuota().SetMaxThreads(kMaxBlockingCalls).Resize(WithinMemory(kMaxGrpcBufferBytes, 4)));
  builder.SetMaxReceiveMessageSize(kMaxGrpcMessageBytes);
  builder.SetMaxSendMessageSize(kMaxGrpcMessageBytes);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_BDP_PROBE, 0);
  builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, kMaxCallsOfConnection);
  builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, kGrpcHandshakeMs);
  // Peers that vanished without closing are found within seconds; theirs are allowed to look for us as often.
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, 10'000);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 10'000);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 1'000);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
  server = builder.BuildAndStart();
  return server == nullptr ? Status(StatusCode::kIoError, "gRPC does not start") : Status::Ok();
}

void MasterServer::State::ServeGrpc(int fd) const {
  grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters connection;
  connection.fd = fd;
  acceptor->HandleNewConnection(&connection);
}

Status MasterServer::State::StartHttp() {
  group_metrics = std::make_unique<GroupMetrics>(context.registry, [this] { return leadership->Group(); });
  metrics::EndpointOptions metrics = context.options.metrics;
  metrics.tls = [this] { return https.Current(); };
  metrics.obstacle = [this] {
    const proto::MasterProbe probe = leadership->Probe();
    return probe.leads() || !probe.leader_address().empty() ? "" : "no master leads";
  };
  CAIRN_ASSIGN_OR_RETURN(endpoint, metrics::Endpoint::Start(metrics, context.registry));
  console::ConsoleOptions options = context.options.console;
  if (const auto own = net::ParseHostPort(context.options.advertise, 443); own.ok() && options.remote) options.hosts.push_back(own->host);
  options.also_accepts = [this](const std::string& token) { return context.tokens.Accepts(token); };
  const console::Access access{.secret = console_secret,
                               .enforced = [this] { return gate->mode() == security::Mode::kEnforced; },
                               .name_of = [this](const proto::AdminCaller& caller) -> Result<std::string> {
                                 CAIRN_ASSIGN_OR_RETURN(const Rights rights, gate->RightsOf(caller));
                                 return rights.name;
                               },
                               .certificate = metrics.tls};
  CAIRN_ASSIGN_OR_RETURN(console, console::Console::Start(options, access, context.options.admin_token,
                                                          server->InProcessChannel(grpc::ChannelArguments()),
                                                          context.registry, &context.clock));
  return Status::Ok();
}

Result<std::unique_ptr<MasterServer>> MasterServer::Start(const MasterServerOptions& options,
                                                          std::unique_ptr<MetaStore> store,
                                                          const Clock* clock,
                                                          std::function<void(const Status&)> on_failure) {
  std::unique_ptr<MasterServer> master(new MasterServer());
  master->state_ = std::make_unique<State>(options, *clock);
  State& state = *master->state_;
  MasterContext& context = state.context;
  context.fail = [on_failure = std::move(on_failure)](const Status& status) {
    CAIRN_LOG(Error, "the master cannot go on: {}", status.ToString());
    if (on_failure) on_failure(status);
  };
  if (options.core.boot_id.empty()) context.options.core.boot_id = BootIdentity();
  if (!options.metrics.address.empty() || !options.console.address.empty())
    context.options.core.metrics = &context.registry;
  const auto make_leadership = options.group.enabled() ? MakeElectedLeadership : MakeSoleLeadership;
  state.leadership = make_leadership(context, std::move(store));
  CAIRN_RETURN_IF_ERROR(state.leadership->Open());
  CAIRN_RETURN_IF_ERROR(state.StartGrpc());
  state.reception = std::make_unique<Reception>(
      context, *state.leadership, [&state](int fd) { state.ServeGrpc(fd); },
      [&state](std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<void> slot) {
        auto end = state.bridge.Carry(std::move(stream), std::move(peer), std::move(slot));
        if (end.ok()) state.ServeGrpc(end->Release());
      });
  CAIRN_RETURN_IF_ERROR(state.reception->Start());
  CAIRN_RETURN_IF_ERROR(state.StartHttp());
  state.leadership->Announce(AdvertisedAddress(options, master->port()),
                             state.console == nullptr ? "" : state.console->url());
  return master;
}

MasterServer::~MasterServer() { Stop(); }

int MasterServer::port() const { return state_->reception->port(); }
int MasterServer::console_port() const { return state_->console == nullptr ? 0 : state_->console->port(); }
std::string MasterServer::cluster_id() const { return state_->leadership->Probe().cluster_id(); }

std::string MasterServer::Obstacle() const {
  const proto::MasterProbe probe = state_->leadership->Probe();
  return probe.leads() || !probe.leader_address().empty() ? state_->context.authority->status().message() : probe.reason();
}

void MasterServer::CollectTimes() {
  if (const auto term = state_->context.term.Borrow()) term->CollectTimes();
}

void MasterServer::Stop() {
  State& state = *state_;
  if (std::exchange(state.stopped, true)) return;
  state.console.reset();
  state.endpoint.reset();
  state.reception.reset();
  // gRPC's shutdown waits for calls that only the end of the term finishes. The store, in turn, waits for
  // streams that only gRPC's shutdown cancels.
  state.leadership->StopServing();
  if (state.server != nullptr)
    state.server->Shutdown(std::chrono::system_clock::now() + std::chrono::milliseconds(300));
  state.server.reset();
  state.admin.reset();
  state.leadership->Close();
}

}  // namespace cairn::master
