#include "tests/sim/service/faults.h"

#include <algorithm>
#include <utility>

#include "master/state/chunks/cold.h"

namespace cairn::sim::service {

Faults::Faults(Cluster* cluster, const Wholeness* wholeness)
    : cluster_(*cluster),
      world_(cluster->world),
      masters_(cluster->masters),
      wholeness_(*wholeness),
      clients_(cluster) {
  if (cluster->Has(kDrains)) administrator_.emplace(cluster);
  if (cluster->options.focus == Focus::kStaleMaster) stale_master_.emplace(cluster);
}

void Faults::BootMasters() {
  if (cluster_.single) return cluster_.single->Boot();
  std::vector<NodeId> peers = {kFirstClient, kFirstClient + 1, kFirstClient + 2};
  for (const auto& server : cluster_.servers) peers.push_back(server->node());
  master_faults_.emplace(&world_, cluster_.group.get(), std::move(peers)).BootAll();
}

void Faults::Begin(int64_t duration_ms) {
  until_ = world_.now() + duration_ms;
  if (world_.Chance(400)) world_.faults.loss_permille = static_cast<int>(world_.Random(20));
  if (world_.Chance(400)) world_.faults.slow_permille = static_cast<int>(world_.Random(40));
  world_.faults.slow_ms = static_cast<int>(world_.Between(50, 1'500));
  every_ms_ = world_.Between(200, 2'700);
  server_power_ = world_.Chance(300);
  master_power_ = world_.Chance(400);
  clients_crash_ = world_.Chance(500);
  std::vector<Focus> all = {Focus::kEverything,    Focus::kPartition,  Focus::kHungClient,
                            Focus::kDisks,         Focus::kLostAnswer, Focus::kLapse,
                            Focus::kFrozenClients, Focus::kTakeBack,   Focus::kDeafClients};
  if (cluster_.single)
    all.insert(all.end(), {Focus::kMasterPower, Focus::kLostSession, Focus::kForgottenLease});
  if (server_power_) all.push_back(Focus::kForgetfulServer);
  const Focus focus = cluster_.options.focus;
  if (focus == Focus::kEverything || focus == Focus::kSnapshots) {
    foci_ = {Focus::kEverything};
    for (const Focus each : all) {
      if (world_.Chance(400)) foci_.push_back(each);
    }
  } else if (focus == Focus::kOneSidedResets || focus == Focus::kTrimmers || focus == Focus::kVolumes ||
             focus == Focus::kForgetfulServer || std::ranges::count(all, focus) != 0) {
    foci_ = {focus};
  } else if (focus != Focus::kNone) {
    foci_ = {all[world_.Random(all.size())]};
  }
  if (focus == Focus::kForgetfulServer || focus == Focus::kFrozenClients)
    server_power_ = master_power_ = false;
  if (focus == Focus::kMasterPower) server_power_ = false;
  for (const Focus each : foci_)
    master_power_ |=
        each == Focus::kMasterPower || each == Focus::kLostSession || each == Focus::kForgottenLease;
  cluster_.timeline.master_may_forget = master_power_ && cluster_.single;
  if (focus == Focus::kFrozenClients) {
    clients_.FreezeInTurn();
    world_.faults = {};
    every_ms_ *= 8;
  }
  if (focus == Focus::kTruncations) clients_.CrashTruncators();
  if (focus == Focus::kConversions) StrikeConversions();
  if (focus == Focus::kLapse && cluster_.Has(kQueues)) StrikeQueues();
  if (master_faults_) master_faults_->Begin(until_);
  NextFault();
}

void Faults::End() {
  world_.Trace("the faults end");
  world_.HealAll();
  clients_.End();
  if (long_away_ == nullptr) return;
  // Applications work for a while without it, rest, and are at work again when it is back.
  cluster_.RunFor(20'000);
  cluster_.SetQuiet(true);
  cluster_.RunFor(cluster_.options.away_ms);
  cluster_.SetQuiet(false);
  world_.CountFault("a chunkserver came back after a long time");
  long_away_->Boot();
}

void Faults::After(int64_t delay_ms, std::function<void()> fault) {
  if (delay_ms < LeftMs()) world_.At(world_.now() + delay_ms, std::move(fault));
}

void Faults::NextFault() {
  After(world_.Between(1, 2 * every_ms_), [this] {
    OneFault();
    NextFault();
  });
}

NodeId Faults::AnyNode() {
  const uint64_t dice = world_.Random(cluster_.servers.size() + cluster_.clients.size() + 2);
  if (dice < 2) return masters_.node();
  return dice < 2 + cluster_.servers.size() ? AnyServer().node() : AnyClient().node();
}

void Faults::Separate(NodeId one, NodeId other, int64_t duration_ms) {
  world_.Cut(one, other, duration_ms);
  world_.Cut(other, one, duration_ms);
}

void Faults::OneFault() {
  if (master_faults_ && world_.Chance(cluster_.options.focus == Focus::kMasters ? 600 : 250))
    return master_faults_->InjectOne();
  if (stale_master_ && world_.Chance(400)) return stale_master_->Act();
  if (cluster_.options.away_ms != 0 && long_away_ == nullptr && world_.IsUp(1) && world_.Chance(300)) {
    long_away_ = cluster_.servers[0].get();
    return long_away_->Crash();
  }
  if (administrator_ && world_.Chance(300))
    return administrator_->Act(!server_power_ && !corrupted_ &&
                               cluster_.options.focus != Focus::kForgetfulServer);
  if (foci_.empty() || world_.Chance(500)) return CommonFault();
  FocusedFault(foci_[world_.Random(foci_.size())]);
}

void Faults::CommonFault() {
  switch (world_.Random(13)) {
    case 0:
    case 1: {
      const bool power = server_power_ && world_.Chance(400);
      return StopServer(AnyServer(), power);
    }
    case 2:
    case 3:
      return StopMaster(master_power_ && world_.Chance(600));
    case 4:
      if (clients_crash_) clients_.Crash(AnyClient());
      return;
    case 5: {
      const NodeId node = AnyNode();
      return world_.Pause(node, BriefMs(world_));
    }
    case 6:
    case 7:
    case 8: {
      const bool from_master = world_.Chance(400);  // a client that still reaches the data
      const NodeId one = from_master ? AnyClient().node() : AnyNode();
      const NodeId other = from_master ? masters_.node() : AnyNode();
      const int64_t duration_ms = BriefMs(world_) + (from_master ? 3'000 : 0);
      world_.CountFault("partition");
      return world_.Chance(600) ? Separate(one, other, duration_ms) : world_.Cut(one, other, duration_ms);
    }
    case 9:
      return cluster_.kernel.network().ResetOne();
    case 10:
      world_.CountFault("the master's disk stalled");
      return masters_.StallDisk(world_.now() + BriefMs(world_));
    case 11:
      return clients_.Freeze(AnyClient());
    default:
      if (corrupted_ || server_power_ || cluster_.options.focus == Focus::kForgetfulServer ||
          (administrator_ && administrator_->lost()))
        return;
      if (const ChunkId chunk = wholeness_.AnyThreefold()) {
        ServerNode& server = AnyServer();
        corrupted_ =
            server.disk().DamageOneBlock(master::StoredIdAt(masters_.core()->txn(), chunk, server.id()));
      }
  }
}

void Faults::FocusedFault(Focus focus) {
  switch (focus) {
    case Focus::kMasterPower:
      return CutPowerOfBusyMaster();
    case Focus::kPartition:
      return DelayRenewals();
    case Focus::kHungClient:
      return world_.Chance(300) ? clients_.Hang(AnyClient()) : CommonFault();
    case Focus::kFrozenClients:
      return clients_.Freeze(AnyClient());
    case Focus::kOneSidedResets: {
      const NodeId client = AnyClient().node();
      cluster_.kernel.network().ResetOneSide(client, masters_.node());
      world_.Cut(masters_.node(), client, world_.Between(500, 2'500));
      return;
    }
    case Focus::kTrimmers:
    case Focus::kDeafClients:
      return clients_.Deafen(AnyClient());
    case Focus::kTakeBack:
      return StopServer(AnyServer(), false);
    case Focus::kLostSession:
      return CutPowerAfterSession();
    case Focus::kVolumes:
    case Focus::kLapse:
      return CutOffBeyondTerm();
    case Focus::kDisks:
      return DiskFault();
    case Focus::kForgottenLease:
      return world_.Chance(500) ? ForgetLease() : ForgetLeaseOfAbsentWriter();
    case Focus::kForgetfulServer:
      return ForgetfulServer();
    case Focus::kLostAnswer:
      return LoseAnswer(world_.now() + 2'000);
    default:
      return Blackout();
  }
}

void Faults::StrikeConversions() {
  every_ms_ *= 3;
  const int permille = static_cast<int>(world_.Between(10, 80));
  cluster_.gateway.to_server.emplace_back([this, permille](Connection&, proto::MasterToChunkserver& message) {
    for (const auto& command : message.command().chunks()) {
      if ((!command.has_cold() && !IsFragment(ChunkId(command.chunk()))) || !world_.Chance(permille))
        continue;
      After(world_.Between(0, 30), [this] {
        world_.CountFault("a step of a conversion was disturbed");
        if (world_.Chance(400)) return StopServer(AnyServer(), server_power_);
        if (world_.Chance(300))
          return master_power_ && cluster_.single ? CutPowerOfBusyMaster() : StopMaster(false);
        world_.Chance(500) ? DiskFault() : CommonFault();
      });
    }
    return true;
  });
}

// Much is unsynced when the power goes, perhaps with that of a client.
void Faults::CutPowerOfBusyMaster() {
  world_.CountFault("the master's disk stalled");
  const int64_t delay_ms = world_.Between(50, 2'000);
  masters_.StallDisk(world_.now() + delay_ms + 100);
  After(delay_ms, [this] {
    if (masters_.up() && clients_crash_ && world_.Chance(500)) clients_.Crash(AnyClient());
    StopMaster(true);
  });
}

// They are answered late, and then not at all.
void Faults::DelayRenewals() {
  const NodeId client = AnyClient().node();
  const int64_t late_ms = world_.Between(300, 1'500);
  world_.Cut(masters_.node(), client, late_ms);
  After(late_ms + world_.Between(20, 60), [this, client] {
    world_.CountFault("partition of a client and the master");
    Separate(masters_.node(), client, world_.Between(3'000, 7'000));
  });
}

// The end of a session is not on the master's disk when the power goes, and the client comes back.
void Faults::CutPowerAfterSession() {
  if (LeftMs() < 8'000 || std::exchange(one_lost_, true)) return;
  const NodeId client = AnyClient().node();
  Separate(masters_.node(), client, 6'000);
  After(3'200, [this] { masters_.StallDisk(world_.now() + 6'000); });
  CutPowerOnceLost(client, world_.now() + 8'000);
}

void Faults::CutPowerOnceLost(NodeId client, int64_t until) {
  one_lost_ = masters_.up() && world_.now() < until;
  if (!one_lost_) return;
  for (const auto& [id, session] : masters_.core()->sessions().all()) {
    if (session.client_name == NodeName(client) && !session.courtesy)
      return After(10, [=, this] { CutPowerOnceLost(client, until); });
  }
  After(world_.Between(50, 1'000), [this] {
    world_.CountFault("the master lost power right after a session ended");
    one_lost_ = false;
    StopMaster(true);
  });
}

// A writer and the master go in one moment, and chunkservers find the new master late.
void Faults::ForgetLease() {
  const int64_t delay_ms = world_.Between(50, 2'000);
  masters_.StallDisk(world_.now() + delay_ms + 100);
  ClientNode& writer = AnyClient();
  world_.Cut(writer.node(), AnyServer().node(), delay_ms);  // it does not get what the others get
  After(delay_ms, [this, &writer] {
    if (!masters_.up() || LeftMs() < 8'000) return;
    world_.CountFault("a writer and the master lost power at once");
    clients_.Crash(writer);
    StopMaster(true);
    for (const auto& server : cluster_.servers)
      Separate(server->node(), masters_.node(), world_.Between(0, 8'000));
  });
}

// Its writes reach the chunkservers after the grace period.
void Faults::ForgetLeaseOfAbsentWriter() {
  if (LeftMs() < 9'000) return;
  const int64_t delay_ms = world_.Between(50, 800);
  const int64_t away_ms = world_.Between(5'000, 8'000);
  masters_.StallDisk(world_.now() + delay_ms + 100);
  const NodeId writer = AnyClient().node();
  for (const auto& server : cluster_.servers) world_.Cut(writer, server->node(), delay_ms + away_ms);
  After(delay_ms, [this, writer, away_ms] {
    if (!masters_.up()) return;
    world_.CountFault("the master lost power while a writer was cut off");
    Separate(writer, masters_.node(), away_ms + 500);
    if (world_.Chance(500)) world_.Pause(writer, away_ms);
    StopMaster(true);
  });
}

void Faults::Blackout() {
  world_.CountFault("any set of machines lost power at once");
  const int permille = world_.Chance(250) ? 1000 : 400;
  for (const auto& client : cluster_.clients) {
    if (clients_crash_ && world_.Chance(permille)) clients_.Crash(*client);
  }
  for (const auto& server : cluster_.servers) {
    if (server_power_ && world_.Chance(permille)) StopServer(*server, true);
  }
  if (master_power_ && world_.Chance(permille)) StopMaster(true);
}

// Of the two that confirmed a write one forgets it and the other is silent, while the third never heard of it
// and the writer is gone.
void Faults::ForgetfulServer() {
  if (LeftMs() < 8'000 || std::exchange(one_forgot_, true)) return;
  ClientNode& writer = AnyClient();
  const size_t first = world_.Random(cluster_.servers.size());
  const auto server = [&](size_t i) -> ServerNode& {
    return *cluster_.servers[(first + i) % cluster_.servers.size()];
  };
  const int64_t delay_ms = world_.Between(50, 1'000);
  world_.Cut(writer.node(), server(0).node(), delay_ms + 8'000);
  After(delay_ms, [this, &writer, &forgets = server(1), &silent = server(2)] {
    if (!world_.IsUp(forgets.node()) || !world_.IsUp(writer.node())) return;
    world_.CountFault("a writer and a chunkserver lost power at once");
    clients_.Crash(writer);
    forgets.LosePower();
    world_.At(world_.now() + 100, [&forgets] { forgets.Boot(); });
    Separate(silent.node(), masters_.node(), world_.Between(5'000, 13'000));
  });
}

// The master goes while the answer to a recall is on its way.
void Faults::LoseAnswer(int64_t until) {
  if (!masters_.up() || world_.now() >= until) return;
  const NodeId client = AnyClient().node();
  for (const auto& [id, session] : masters_.core()->sessions().all()) {
    if (session.client_name != NodeName(client) || masters_.core()->leases().PendingRecalls(id).empty())
      continue;
    world_.CountFault("the answer to a recall lost with the master");
    const int64_t delay_ms = world_.Between(20, 320);
    world_.Cut(client, masters_.node(), delay_ms);
    return After(delay_ms - 1, [this] { StopMaster(master_power_); });
  }
  After(2, [this, until] { LoseAnswer(until); });
}

// A queue is empty within milliseconds, so a cut at a random time seldom finds one.
void Faults::StrikeQueues() {
  cluster_.gateway.from_client.emplace_back([this](Connection& end, proto::ClientMessage& message) {
    if (message.request().has_queued() && world_.Chance(50)) CutOffBeyondTerm(end.peer());
    return true;
  });
}

void Faults::CutOffBeyondTerm(std::optional<NodeId> client) {
  const int64_t duration_ms = world_.Between(5'000, 10'000);
  if (duration_ms > LeftMs() || std::exchange(one_lost_, true)) return;
  world_.CountFault("a client cut off for longer than its term");
  Separate(masters_.node(), client ? *client : AnyClient().node(), duration_ms);
  After(duration_ms, [this] { one_lost_ = false; });
  if (cluster_.options.focus == Focus::kVolumes) return StopMaster(false);
  if (world_.Chance(700)) After(world_.Between(0, duration_ms), [this] { StopMaster(master_power_); });
}

void Faults::DiskFault() {
  ServerNode& server = AnyServer();
  const int64_t until = std::min(world_.now() + BriefMs(world_), until_);
  switch (world_.Random(3)) {
    case 0:
      world_.CountFault("a chunkserver's disk full");
      return server.disk().Fill(until);
    case 1:
      world_.CountFault("a chunkserver's disk slow");
      return server.disk().SlowDown(until, world_.Between(5, 1'500));
    default:
      if (!world_.IsUp(server.node()) || std::exchange(one_away_, true)) return;
      world_.CountFault("a chunkserver away until everything had changed");
      server.Crash();
      return world_.At(until_ + 10'000, [&server] { server.Boot(); });
  }
}

void Faults::StopServer(ServerNode& server, bool power) {
  if (!world_.IsUp(server.node())) return;
  world_.CountFault(power ? "chunkserver lost power" : "chunkserver crashed");
  power ? server.LosePower() : server.Crash();
  world_.At(world_.now() + BriefMs(world_), [&server] { server.Boot(); });
}

void Faults::StopMaster(bool power) {
  if (!masters_.up()) return;
  if (master_faults_) return master_faults_->Strike(cluster_.group->leader());
  world_.CountFault(power ? "master lost power" : "master crashed");
  if (power) {
    cluster_.kernel.network().PowerGone(kMaster);
    if (cluster_.single->LosePower()) cluster_.timeline.OnMasterForgot();
  } else {
    cluster_.kernel.network().ProcessGone(kMaster);
    cluster_.single->CrashProcess();
  }
  world_.At(world_.now() + BriefMs(world_), [this] { cluster_.single->Boot(); });
}

}  // namespace cairn::sim::service
