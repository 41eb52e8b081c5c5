#include "tests/sim/service/cluster.h"

#include <utility>

#include "common/features.h"
#include "master/state/queries.h"
#include "tests/sim/service/disaster.h"

namespace cairn::sim::service {
namespace {

constexpr int64_t kDriftPpm = 15'000;

master::CoreOptions MasterOptions(const ServiceRules& rules) {
  master::CoreOptions options;
  options.session_lease_ms = 4'000;
  options.courtesy_ms = 12'000;
  options.write_timeout_ms = 3'000;
  options.delete_grace_ms = 500;
  options.delete_ahead_after = 1;  // most of it in vain: whoever else wants the file must not notice
  options.command_timeout_ms = 1'500;
  options.sync_timeout_ms = 4'000;
  options.repair_grace_ms = 1'000;
  options.server_silence_ms = 2'000;
  options.lower_writer_after_ms = 1'500;
  options.heartbeat_ms = 500;
  options.max_unknown_replicas = 10'000;  // nobody is there to approve their erasure
  options.min_free_bytes = 0;
  options.min_coded_bytes = 1;
  options.queue_room_bytes = 100 << 10;
  options.version = "simulated";
  options.rules = rules;
  return options;
}

Mix DrawMix(World& world, const ServiceOptions& options) {
  Mix drawn = options.seed % 3 == 0 ? Mix{kCold} : 0;
  if (options.seed % 5 < 2) drawn |= kClones;
  for (Mix each = 1; each < kCold; each *= 2) drawn |= world.Chance(400) ? each : 0;
  World dice(options.seed << 20, false);  // so that a further feature shifts no canary's seeds
  for (const Mix each : {kLocks, kFeed, kMoves, kCopies}) drawn |= dice.Chance(400) ? each : 0;
  drawn |= dice.Chance(600) ? Mix{kMetadata} : 0;
  return options.mix.value_or(dice.Chance(500) ? drawn | kQueues : drawn);
}

Mix FitToFocus(Mix mix, const ServiceOptions& options) {
  switch (options.focus) {
    case Focus::kAdministrators:
      return mix | kDrains;
    case Focus::kSnapshots:
      return mix | kSnapshots;
    case Focus::kConversions:
      return mix | kCold;
    case Focus::kMasters:
      return mix | kFailover;
    case Focus::kMasterDrills:
      return (mix & ~(kDrains | kRestore | kCold)) | kFailover;
    case Focus::kMasterPower:
    case Focus::kLostSession:
    case Focus::kForgottenLease:
      return mix & ~kFailover;
    case Focus::kStaleMaster:
      return mix & ~(kFailover | kRestore);
    case Focus::kDestroyedServers:
      return mix & ~(kDrains | kRestore | kCold);
    case Focus::kFullCluster:
    case Focus::kCalm:
      return mix & ~(kDrains | kRestore);
    case Focus::kRotatedRestore:
      return (mix & (kFailover | kCold)) | kRestore;
    case Focus::kVolumes:
      return mix & (kFailover | kQuotas | kDrains | kLocks | kFeed | kMoves | kCopies | kQueues);
    case Focus::kLateWriter:
    case Focus::kLateSync:
      return mix & kQuotas;
    case Focus::kPowerCuts:
    case Focus::kTimes:
    case Focus::kDataSets:
    case Focus::kTurns:
      return mix & (kFailover | kQuotas | kCold);
    case Focus::kReturns:
      return mix & ~(kDrains | kRestore | kQuotas | kQueues);
    case Focus::kReadOnlyDisks:
      return mix & ~(kDrains | kRestore | kFailover | kQueues);
    case Focus::kMovedDisks:
      return options.seed % 2 == 1 ? mix & kFailover : mix & ~(kDrains | kRestore | kQueues);
    case Focus::kFrozenRelay:
      return mix & kFailover;
    default:
      return mix;
  }
}

Mix ChooseMix(World& world, const ServiceOptions& options) {
  const Mix drawn = DrawMix(world, options);
  return FitToFocus(drawn, options) | (drawn & kMetadata);
}

}  // namespace

Cluster::Cluster(Kernel* os, const ServiceOptions& chosen)
    : options(chosen),
      kernel(*os),
      world(os->world()),
      mix(ChooseMix(world, options)),
      timeline(&world),
      replicas(&world),
      master_clock(NewClock()),
      masters(MakeMasters()),
      gateway(&world, &kernel.network(), &masters) {
  world.Trace("focus " + std::to_string(static_cast<int>(options.focus)) + " with " + MixName(mix));

  int64_t count =
      options.focus == Focus::kDestroyedServers ? Disaster::kServersToDestroyFrom : world.Between(3, 5);
  if (options.focus == Focus::kConversions || options.focus == Focus::kReadOnlyDisks) count = 6;
  for (; count > 0; --count) AddServer();
  if (options.focus == Focus::kConversions) servers[1]->ShareHostWith(*servers[0]);
  gateway.trace_messages = options.trace_messages;
  ImitateOlderPeers();
}

ServerNode& Cluster::AddServer() {
  const auto node = static_cast<NodeId>(servers.size() + 1);
  kernel.AddMachine(node, NewClock());
  return *servers.emplace_back(std::make_unique<ServerNode>(&kernel, &timeline, &replicas, &copy_disks, node,
                                                            masters.addresses(), options.server_rules));
}

NodeClock Cluster::NewClock() {
  int64_t ppm = world.Between(-kDriftPpm, kDriftPpm);
  if (options.focus == Focus::kPartition)
    ppm = ppm < 0 ? -kDriftPpm : kDriftPpm;  // where a term that is short by little matters
  return {&world, world.Between(1'000, 1'000'000) * kNanosPerSecond, ppm};
}

Masters& Cluster::MakeMasters() {
  master::CoreOptions core = MasterOptions(options.service_rules);
  if (Has(kMetadata)) core.metadata_copies = 3;
  core.copy_piece_bytes = options.seed % 2 == 0 ? 2'000 : 50'000;
  if (options.seed / 2 % 2 == 1) core.slice_chunks = 2;
  if (options.focus == Focus::kVolumes ? options.seed % 2 == 1
                                       : options.focus == Focus::kEverything && options.seed % 7 == 0)
    core.lease_budget = 8;
  if (!Has(kFailover)) return *(single = std::make_unique<MasterNode>(&world, &master_clock, core));
  const int count =
      options.focus != Focus::kMasterDrills && world.Chance(400) ? static_cast<int>(world.Between(2, 5)) : 3;
  return *(
      group = std::make_unique<MasterGroup>(
          &world, &kernel.network(),
          MasterGroup::Options{count, kDriftPpm, core, options.log_rules, /*tails=*/options.seed % 7 < 5}));
}

// Some peers lack a feature, so that sessions also end instead of lapsing, and servers also send full
// reports.
void Cluster::ImitateOlderPeers() {
  const auto older = [seed = options.seed](const Connection& end) { return (seed + end.peer()) % 4 == 0; };
  const auto clear = [](auto* greeting, Feature feature) {
    greeting->set_features(greeting->features() & ~static_cast<uint64_t>(feature));
  };
  const bool marks = options.focus == Focus::kStaleMaster || world.Chance(500);
  gateway.from_client.emplace_back([=](Connection& end, proto::ClientMessage& message) {
    if (message.has_hello() && older(end)) clear(message.mutable_hello(), Feature::kCourtesySessions);
    return true;
  });
  gateway.from_server.emplace_back([=](Connection& end, proto::ChunkserverMessage& message) {
    if (message.has_register_() && older(end)) clear(message.mutable_register_(), Feature::kReplicaDigests);
    if (message.has_register_() && !marks) clear(message.mutable_register_(), Feature::kHistoryMarks);
    return true;
  });
  gateway.to_server.emplace_back([=](Connection& end, proto::MasterToChunkserver& message) {
    if (message.has_register_reply() && older(end))
      clear(message.mutable_register_reply(), Feature::kReplicaDigests);
    return true;
  });
}

ClientNode& Cluster::AddClient(ClientNode::Options client) {
  const NodeId node = kFirstClient + static_cast<int>(clients.size());
  kernel.AddMachine(node, NewClock());
  if (world.Chance(300)) kernel.network().SetRate(node, world.Between(2'000, 20'000));
  client.service_rules = options.service_rules;
  client.client_rules = options.client_rules;
  client.client = {.masters = masters.addresses(),
                   .name = NodeName(node),
                   .request_timeout_ms = 20'000,
                   .hard = world.Chance(200),
                   .write_behind = client.client.write_behind};
  if (world.Chance(300)) client.client.window_bytes = 64 << 10;
  if (world.Chance(300)) client.client.read_ahead_bytes = 64 << 10;
  if (world.Chance(250)) client.client.max_leases = world.Between(2, 5);
  client.client.compress = world.Chance(100);
  client.client.brief_leases =
      options.focus == Focus::kOneSidedResets || (options.focus == Focus::kEverything && world.Chance(300));
  return *clients.emplace_back(std::make_unique<ClientNode>(&kernel, &timeline, node, std::move(client)));
}

void Cluster::SetQuiet(bool quiet) {
  for (const auto& client : clients) client->SetQuiet(quiet);
}

void Cluster::ChangePolicy(std::function<void(proto::Policy&)> change) {
  masters.Post([change = std::move(change)](master::TestMaster& core) {
    proto::LogCommand command;
    command.mutable_credentials()->set_groups_known(true);
    command.mutable_set_policy()->set_inode(kRootInode.value());
    change(*command.mutable_set_policy()->mutable_policy() =
               *master::EffectivePolicy(core.txn(), kRootInode));
    core.Apply(command);
  });
}

void Cluster::SetQuota(InodeId directory, uint64_t bytes, uint64_t inodes) {
  proto::QuotasRequest request;
  request.set_action(proto::QuotasRequest::SET);
  request.set_inode(directory.value());
  request.set_bytes(bytes);
  request.set_inodes(inodes);
  masters.Post([request](master::TestMaster& core) {
    core.parts().quota_admin.Answer(request,
                                    [](const auto& response) { CAIRN_CHECK(response.quotas_size() > 0); });
  });
}

void Cluster::RunFor(int64_t duration_ms) {
  bool reached = false;
  world.At(world.now() + duration_ms, [&reached] { reached = true; });
  for (int64_t checked_ms = 0; !reached && world.RunOne();) {
    if (group && std::exchange(checked_ms, world.now()) != world.now()) group->CheckWindows();
  }
}

bool Cluster::Await(const std::string& goal, int64_t patience_ms,
                    const std::function<std::string()>& why_not) {
  for (const int64_t began_ms = world.now(); world.failure().empty();
       RunFor(20 + (world.now() - began_ms) / 10)) {
    std::string why = masters.up() ? why_not() : "no master leads";
    for (const auto& client : clients) {
      if (!client->idle() && why.empty()) why = "a call of " + NodeName(client->node()) + " does not return";
    }
    if (why.empty()) return true;
    if (world.now() - began_ms >= patience_ms) world.Fail("liveness: " + goal + ": " + why);
  }
  return false;
}

bool Cluster::Do(const std::string& goal, const std::function<Status(const App&)>& work, ClientNode* by) {
  if (by == nullptr) by = clients.back().get();
  Status status(StatusCode::kTimeout, "no answer");
  return Await(goal, 90'000, [&] {
    if (status.ok()) return std::string();
    if (by->idle()) by->Start([&](const App& app) { status = work(app); });
    return status.ToString();
  });
}

}  // namespace cairn::sim::service
