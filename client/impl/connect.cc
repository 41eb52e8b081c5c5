// Client::Connect: the parts of a client in production.
#include <unistd.h>

#include <cstdlib>
#include <utility>

#include "client/access/capability_transport.h"
#include "client/client.h"
#include "client/data/file_data.h"
#include "client/read/files_ahead.h"
#include "client/read/local_reader.h"
#include "client/read/page_store.h"
#include "client/io/scheduler.h"
#include "client/relay/locality.h"
#include "client/relay/relay_sender.h"
#include "client/write/seal_gatherer.h"
#include "client/write/shared_window.h"
#include "client/data/server_sync.h"
#include "client/write/unsynced_writes.h"
#include "client/write/written_tails.h"
#include "client/impl/client_impl.h"
#include "common/daemon.h"
#include "common/escape.h"
#include "common/identity/keyring.h"
#include "common/memory_limit.h"
#include "common/net/data_client.h"
#include "common/net/event_loop.h"
#include "common/net/lanes.h"

namespace cairn::client {
namespace {

// In the form in which the master names those of servers.
std::string PlaceName(const std::string& given, const char* variable) {
  const char* inherited = std::getenv(variable);
  return EscapeInvalidUtf8(given.empty() && inherited != nullptr ? inherited : given);
}

// What all files of one client share.
struct DataPath {
  explicit DataPath(const ClientOptions& options)
      : dirty(options.dirty_limit_bytes),
        window(options.dirty_limit_bytes),
        clean(options.cache_bytes),
        written(options.cache_bytes / 2),
        pages(options.cache_bytes) {}
  ~DataPath() {
    if (relay != nullptr) relay->Stop();
    if (transport != nullptr) transport->Stop();
    if (client != nullptr) client->StopLanes();
    // Requests under way call back into the files: these are gone by now, and the loop stops before what it
    // calls.
    loop.Stop();
  }

  std::shared_ptr<identity::Keyring> keyring;
  ServerDirectory servers;
  ByteBudget dirty;
  SharedWindow window;
  ByteBudget clean;
  WrittenTails written;
  PageStore pages;
  UnsyncedWrites unsynced;
  DataCounters counters;
  CapabilityCache capabilities;
  Scheduler scheduler;
  std::unique_ptr<SealGatherer> seals;
  std::unique_ptr<net::DataClient> client;  // destroyed after the loop has stopped
  std::unique_ptr<NetTransport> network;
  std::shared_ptr<CapabilityTransport> transport;
  std::unique_ptr<LocalReader> local;
  std::shared_ptr<RelaySender> relay;
  net::EventLoopThread loop{"data"};
  FileDataContext context;
  FilesAhead::Context ahead_context;
  FilesAhead ahead{&ahead_context};
};

void SetTimeouts(const ClientOptions& options, int64_t cluster_write_timeout_ms, FileDataOptions* data) {
  data->master_timeout_ms = options.hard ? kNoTimeLimitMs : options.request_timeout_ms;
  if (options.hard || options.override_write_timeout) {
    data->write_timeout_ms = data->read_timeout_ms = options.hard ? kNoTimeLimitMs : options.write_timeout_ms;
  } else {
    data->write_timeout_ms = cluster_write_timeout_ms > 0 ? cluster_write_timeout_ms : options.write_timeout_ms;
  }
}

std::string DefaultName() {
  char host[256] = "unknown";
  gethostname(host, sizeof(host) - 1);
  return std::string(host) + ":" + std::to_string(getpid());
}

}  // namespace

Result<ClientParts> ProductionParts(const ClientOptions& options, const Clock* clock, ServiceRules rules, std::optional<unsigned> fixed_lanes) {
  auto path = std::make_shared<DataPath>(options);
  ClientParts parts;
  parts.options = options;
  if (parts.options.name.empty()) parts.options.name = DefaultName();
  parts.host_id = HostIdentity();
  const auto purpose = options.as_administrator || options.prefers_admin_identity ? identity::Purpose::kAdministration
                       : options.as_gateway     ? identity::Purpose::kGateway
                                                : identity::Purpose::kFiles;
  CAIRN_ASSIGN_OR_RETURN(path->keyring,
                         identity::Keyring::Open({.purpose = purpose, .directory = options.identity, .masters = options.masters}));
  parts.connector = MakeFrameConnector(path->keyring);
  parts.servers = &path->servers;
  parts.counters = &path->counters;
  if (options.inherited != nullptr) ++path->counters.mutations;  // its predecessor's, which the last sync must cover
  parts.files_ahead = &path->ahead;
  parts.capabilities = &path->capabilities;
  parts.gather_seals = [raw = path.get()](const std::function<void()>& work) {
    const SealGatherer::Hold hold(raw->seals.get());
    work();
  };
  parts.send_held = [raw = path.get()](Sender sender) {
    using Gather = net::DataClient::Gather;
    const Gather nothing_more(raw->client.get(), sender == Sender::kThisThread ? Gather::Leaving::kAtTheEnd : Gather::Leaving::kByTheLoop);
  };
  parts.sync_servers = [raw = path.get()](int64_t timeout_ms, SyncedServers* synced) {
    return SyncServers(raw->context, timeout_ms, synced);
  };
  parts.unsynced = &path->unsynced;
  parts.service_rules = rules;
  parts.clock = clock;
  parts.keep_alive = path;
  parts.make_data_path = [raw = path.get(), clock, rules, fixed_lanes, options = parts.options, host_id = parts.host_id](
                             const std::string& cluster_id, MasterPort* master, int64_t write_timeout_ms) {
    net::DataClientOptions data_options;
    data_options.pooled_receive_bytes = WithinMemory(std::max(data_options.pooled_receive_bytes, 4 * options.window_bytes), 16);
    data_options.max_outstanding_bytes = std::max(data_options.max_outstanding_bytes, 2 * options.dirty_limit_bytes);
    data_options.lanes = fixed_lanes ? *fixed_lanes : net::DefaultLanes();
    data_options.lanes_at_any_rate = fixed_lanes.has_value();
    data_options.replace_failed_lanes = rules.Hold(ServiceRule::kFailedLaneIsReplaced);
    Uuid::Parse(cluster_id, &data_options.cluster);
    data_options.name = options.name;
    data_options.security = raw->keyring;
    if (options.compress) data_options.compression = &raw->counters.compression;
    raw->client = std::make_unique<net::DataClient>(raw->loop.loop(), data_options);
    raw->network = std::make_unique<NetTransport>(raw->client.get());
    raw->transport = CapabilityTransport::Create(
        {*raw->network, raw->capabilities, raw->scheduler, *clock, [keyring = raw->keyring] { return keyring->mode(); }});
    raw->seals = std::make_unique<SealGatherer>(raw->transport.get(), &raw->counters.requests);
    raw->local = std::make_unique<LocalReader>(raw->client.get(), &raw->scheduler, clock, host_id, raw->transport.get());
    raw->context = {.transport = raw->transport.get(),
                    .servers = &raw->servers,
                    .master = master,
                    .clock = clock,
                    .dirty_budget = &raw->dirty,
                    .clean_budget = &raw->clean,
                    .executor = &raw->scheduler,
                    .seals = raw->seals.get(),
                    .window = &raw->window,
                    .local = raw->local.get(),
                    .written = &raw->written,
                    .ahead = &raw->ahead,
                    .pages = &raw->pages,
                    .counters = &raw->counters};
    raw->context.options.window_bytes = options.window_bytes;
    raw->context.options.read_ahead_bytes = options.read_ahead_bytes;
    // A healthy member may be several windows behind.
    uint64_t& laggard_bytes = raw->context.options.laggard_bytes;
    laggard_bytes = std::max(laggard_bytes, std::min(8 * options.window_bytes, options.dirty_limit_bytes / 2));
    laggard_bytes = std::clamp(2 * options.dirty_limit_bytes, WithinMemory(laggard_bytes, 16), laggard_bytes);
    SetTimeouts(options, write_timeout_ms, &raw->context.options);
    raw->context.options.host_id = host_id;
    raw->context.options.rack = PlaceName(options.rack, "CAIRN_RACK");
    raw->context.options.zone = PlaceName(options.zone, "CAIRN_ZONE");
    raw->context.options.compress = options.compress;
    raw->context.options.rules = rules;
    raw->relay = std::make_shared<RelaySender>(
        RelaySender::Ports{raw->counters, *clock, raw->servers, *raw->transport, raw->scheduler,
                           [host_id](const ServerEntry& server) { return IsRemote(server, host_id); }, Uuid::Random().low,
                           raw->context.options.laggard_timeout_ms, rules, static_cast<int64_t>(laggard_bytes / 4)});
    raw->context.relay = raw->relay.get();
    if (rules.Hold(ServiceRule::kRollBackIsTold)) raw->context.unsynced = &raw->unsynced;
    raw->ahead_context = {raw->transport.get(), &raw->servers, clock, &raw->counters, raw->context.options};
    return
        [raw](InodeId inode, uint64_t chunk_bytes) { return MakeFileData(raw->context, inode, chunk_bytes); };
  };
  return parts;
}

Result<std::unique_ptr<Client>> Client::Connect(const ClientOptions& options, CacheListener* listener,
                                                const Clock* clock) {
  CAIRN_ASSIGN_OR_RETURN(ClientParts parts, ProductionParts(options, clock));
  parts.listener = listener;
  CAIRN_ASSIGN_OR_RETURN(std::unique_ptr<ClientImpl> client, ClientImpl::Start(std::move(parts)));
  return std::unique_ptr<Client>(std::move(client));
}

}  // namespace cairn::client
