#include "tests/sim/service/simulation.h"

#include <algorithm>
#include <memory>

#include "master/state/state_machine.h"
#include "tests/sim/service/administrator.h"
#include "tests/sim/service/client_node.h"
#include "tests/sim/service/disaster.h"
#include "tests/sim/service/history.h"
#include "tests/sim/service/master_drills.h"
#include "tests/sim/service/master_faults.h"
#include "tests/sim/service/master_node.h"
#include "tests/sim/service/server_node.h"
#include "tests/sim/service/snapshot_user.h"
#include "tests/sim/service/stale_master.h"
#include "tests/sim/service/wholeness.h"

namespace cairn::sim::service {
namespace {

constexpr int64_t kMaxPpm = 30'000;  // clocks run within 3 % of each other
constexpr int64_t kRecallMs = 30'000;  // then nobody may have a lease any more that was recalled
constexpr int64_t kPatrolMs = 660'000;   // every copy was looked at since, and erased if nobody asks for it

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
  options.min_free_bytes = 0;
  options.version = "simulated";
  options.rules = rules;
  return options;
}

class Simulation {
 public:
  explicit Simulation(const ServiceOptions& options)
      : options_(options), world_(options.seed ^ 0x5EC7ull << 40, options.trace), network_(&world_), history_(&world_) {
    MakeMasters();
    const uint32_t server_count =
        options.focus == Focus::kDestroyedServers ? Disaster::kServersToDestroyFrom : 3 + static_cast<uint32_t>(world_.Random(3));
    std::vector<Server*> servers;
    for (uint32_t i = 1; i <= server_count; ++i) {
      servers_.push_back(std::make_unique<ServerNode>(&world_, &network_, master_, &history_, ServerId{i},
                                                      options.rules,
                                                      [this](ServerId id) { return &servers_[id.value() - 1]->server(); }));
      servers.push_back(&servers_.back()->server());
      if ((options.seed + i) % 4 != 0 && options.seed % 5 != 0) servers_.back()->ReportByDigests();
    }
    small_chunks_ = world_.Chance(500);
    const bool everything = options.focus == Focus::kEverything || options.focus == Focus::kSnapshots;
    const auto with = [&](Focus focus) { return options.focus == focus || (everything && world_.Chance(500)) || (options.focus == Focus::kMasters && world_.Chance(250)); };
    const bool take_back = with(Focus::kTakeBack);
    const bool administrators = with(Focus::kAdministrators);
    if (everything) std::ranges::for_each(servers, &Server::TearWrites);
    if (options.focus == Focus::kStaleMaster) stale_master_.emplace(&world_, &network_, clocks_[0].get(), single_.get(), &servers_);
    if (stale_master_ || (group_ && world_.Chance(750)) || (everything && options.seed % 2 == 0)) std::ranges::for_each(servers_, &ServerNode::KeepHistory);
    const int client_count = 2 + static_cast<int>(world_.Random(2));
    for (int i = 0; i < client_count; ++i) {
      clocks_.push_back(NewClock());
      clients_.push_back(std::make_unique<ClientNode>(&world_, &network_, master_, &history_,
                                                      clocks_.back().get(), kFirstClient + i, servers, options.service_rules));
      if ((options.seed + i) % 4 == 0) clients_.back()->BeOlder();
      if (take_back) clients_.back()->TakeMembersBack();
      if (administrators) clients_.back()->RenameAndTruncate();
      if (small_chunks_) clients_.back()->TruncateFiles();
      if (options.focus == Focus::kTruncations) clients_.back()->TruncateInSteps([this, i] { CrashTruncating(*clients_[i]); });
    }
    if (options.focus == Focus::kSnapshots) {
      clocks_.push_back(NewClock());
      snapshots_.emplace(&world_, &network_, master_, &history_, clocks_.back().get(), kFirstClient + client_count);
    }
    wholeness_ = std::make_unique<Wholeness>(&world_, master_, &history_, &servers_, &clients_);
    if (administrators) administrator_ = std::make_unique<Administrator>(&world_, master_, &servers_);
  }

  SimulationResult Run() {
    BootMasters();
    for (const auto& server : servers_) {  // ids are given in order of the first contact
      server->Boot();
      while (!server->registered() && world_.failure().empty()) RunUntil(world_.now() + 50);
    }
    if (small_chunks_) MakeChunksSmall();
    for (const auto& client : clients_) client->Boot();
    if (snapshots_) snapshots_->Boot();
    LookAtRecallsForever();
    if (options_.focus == Focus::kMasterDrills) {
      drills_->Run(options_.drill, options_.seed);
    } else {
      hostile_until_ = world_.now() + options_.hostile_ms;
      ChooseFaults();
      RunUntil(hostile_until_);
    }
    world_.Trace("the faults end");
    world_.HealAll();
    if (snapshots_) snapshots_->Rest();
    if (long_away_ != nullptr) ComeBackLate();
    if (group_) drills_->AwaitEqualStores();
    const int64_t quiet_from = world_.now() + (group_ ? 3'000 : 6'000);
    const int64_t until = world_.now() + options_.peace_ms;
    std::string why = "not looked at";
    while (world_.now() < until && world_.failure().empty() && !why.empty()) {
      RunUntil(world_.now() + 500);
      if (world_.now() < quiet_from) continue;
      bool returned = true;
      for (const auto& client : clients_) {
        client->set_quiet(true);
        if (!client->GiveEverythingBack()) returned = false;
      }
      if (administrator_) administrator_->ReturnServers();
      why = !returned ? "a client does not get rid of its leases or operations" : wholeness_->WhyNot();
      if (why.empty() && administrator_) why = wholeness_->WhyNotAsPolicySays();
    }
    if (world_.failure().empty() && why.empty() && administrator_) {
      WaitUntilGone([this] {  // and whole at that moment, too: the master goes on moving chunks meanwhile
        const std::string left_over = wholeness_->WhatIsLeftOver();
        return left_over.empty() ? wholeness_->WhyNot() : left_over;
      });
    }
    if (world_.failure().empty() && !why.empty())
      world_.Fail("promise 4: not whole again after the faults ended: " + why);
    if (world_.failure().empty()) wholeness_->CheckContents();
    if (world_.failure().empty() && snapshots_) {
      snapshots_->RemoveAll();
      WaitUntilGone([this] { return snapshots_->WhatIsLeft(); });
    }
    if (world_.failure().empty() && EndsInDisaster()) Strike();
    if (world_.failure().empty() && (administrator_ || snapshots_)) RemoveEverything();
    if (group_) {
      drills_->AwaitEqualStores();
      std::ranges::for_each(group_->members(), &ReplicatedMaster::Crash);  // which counts their rare paths
    }
    SimulationResult result;
    result.failure = world_.failure();
    result.trace = world_.trace();
    result.marks = world_.marks();
    result.faults = world_.fault_counts();
    result.events = world_.events();
    result.virtual_ms = world_.now();
    for (const auto& client : clients_) result.operations += client->finished_operations();
    return result;
  }

 private:
  void MakeMasters() {
    const master::CoreOptions core = MasterOptions(options_.service_rules);
    if (options_.focus != Focus::kMasters && options_.focus != Focus::kMasterDrills) {
      clocks_.push_back(NewClock());
      single_ = std::make_unique<MasterNode>(&world_, clocks_.back().get(), core);
      master_ = single_.get();
      return;
    }
    const int count = options_.focus == Focus::kMasters && world_.Chance(400) ? static_cast<int>(world_.Between(2, 5)) : 3;
    group_ = std::make_unique<MasterGroup>(&world_, &network_, MasterGroup::Options{count, kMaxPpm / 2, core, options_.log_rules});
    master_ = group_.get();
  }

  void BootMasters() {
    if (single_) return single_->Boot();
    std::vector<NodeId> peers;
    for (const auto& server : servers_) peers.push_back(server->node());
    for (const auto& client : clients_) peers.push_back(client->node());
    master_faults_.emplace(&world_, group_.get(), std::move(peers));
    drills_.emplace(&world_, group_.get(), [this](int64_t duration_ms) { RunUntil(world_.now() + duration_ms); });
    master_faults_->BootAll();
    RunUntil(world_.now() + 1'000);
    drills_->AwaitEqualStores();
  }

  std::unique_ptr<NodeClock> NewClock() {
    int64_t ppm = static_cast<int64_t>(world_.Random(kMaxPpm + 1)) - kMaxPpm / 2;
    if (options_.focus == Focus::kPartition) ppm = ppm < 0 ? -kMaxPpm / 2 : kMaxPpm / 2;  // where a term that is short by little matters
    const int64_t origin = static_cast<int64_t>(1 + world_.Random(1'000'000)) * kNanosPerSecond;
    return std::make_unique<NodeClock>(&world_, origin, ppm);
  }

  bool EndsInDisaster() const { return options_.focus == Focus::kDestroyedServers || options_.focus == Focus::kFullCluster; }
  void Strike() {
    Disaster disaster({&world_, master_, &servers_, &clients_, wholeness_.get(),
                       [this](int64_t duration_ms) { RunUntil(world_.now() + duration_ms); }, [this] { StopMaster(false); }});
    if (options_.focus == Focus::kFullCluster) return disaster.FillDisks();
    disaster.DestroyServers();
    if (world_.failure().empty()) wholeness_->CheckContents();
  }

  // Applications work for a while without it, rest, and are at work again when it is back.
  void ComeBackLate() {
    RunUntil(world_.now() + 20'000);
    for (const auto& client : clients_) client->set_quiet(true);
    RunUntil(world_.now() + options_.away_ms);
    for (const auto& client : clients_) client->set_quiet(false);
    world_.CountFault("a chunkserver came back after a long time");
    long_away_->Boot();
  }

  // What the policy says before there are files.
  void MakeChunksSmall() {
    master_->Post([](master::TestMaster& core) {
      proto::LogCommand command;
      command.mutable_credentials()->set_groups_known(true);
      command.mutable_set_policy()->set_inode(kRootInode.value());
      *command.mutable_set_policy()->mutable_policy() = master::DefaultPolicy();
      command.mutable_set_policy()->mutable_policy()->set_chunk_bytes(master::kMinChunkBytes);
      core.Apply(command);
    });
    RunUntil(world_.now() + 200);  // on disk
  }

  // All servers are there: every file can be deleted, and its bytes go.
  void RemoveEverything() {
    const auto here = [this] { return world_.IsUp(clients_[0]->node()) && clients_[0]->session_id() != 0; };
    while (!here() && world_.failure().empty()) RunUntil(world_.now() + 500);  // it may have crashed last
    int open = 0;
    std::function<void(const std::string&)> remove = [&](const std::string& name) {
      ++open;
      clients_[0]->Unlink(name, [this, &open, &remove, name](const Status& status) {
        --open;
        if (status.code() == StatusCode::kMayHaveCommitted) return remove(name);  // it hears only now that its session was lost
        if (!status.ok() && status.code() != StatusCode::kNotFound)
          world_.Fail("promise 5: " + name + " cannot be deleted although all servers are there: " + status.ToString());
      });
    };
    for (const char* name : {"a", "b", "c", "d"}) remove(name);
    WaitUntilGone([this, &open] { return open == 0 ? wholeness_->WhoHasBytes() : "somebody is not answered"; });
  }

  // A message that arrives after its chunk was erased makes a copy again. Only the master's patrol, every ten minutes, finds that.
  void WaitUntilGone(const std::function<std::string()>& what_is_there) {
    const int64_t since = world_.now();
    std::string what = "not looked at";
    while (world_.now() < since + kPatrolMs && world_.failure().empty() && !what.empty()) {
      RunUntil(world_.now() + 500);
      what = what_is_there();
    }
    if (world_.now() > since + 60'000) world_.Mark("a copy that nobody asks for was left to the patrol");
    if (world_.failure().empty() && !what.empty()) world_.Fail("still there after the master's patrol: " + what);
  }

  void RunUntil(int64_t time) {
    bool reached = false;
    world_.At(time, [&reached] { reached = true; });
    while (!reached && world_.RunOne()) {
      if (group_) group_->CheckWindows();
      if (!master_->committing()) LookAtSessions();
      if (snapshots_) snapshots_->Look();
    }
  }

  void LookAtRecallsForever() {
    world_.At(world_.now() + 500, [this] {
      LookAtRecalls();
      LookAtRecallsForever();
    });
  }
  void LookAtRecalls() {
    std::map<std::pair<SessionId, uint64_t>, int64_t> waiting;
    if (master_->up()) {
      master::TestMaster& core = *master_->core();
      for (const auto& [id, session] : core.sessions().all()) {
        for (const master::RecallOrder& order : core.leases().PendingRecalls(id)) {
          const auto key = std::make_pair(id, order.number.value());
          const auto since = recalls_.find(key);
          waiting[key] = since == recalls_.end() ? world_.now() : since->second;
          if (world_.now() - waiting[key] < kRecallMs) continue;
          world_.Fail("promise of leases: session " + ToString(id) + " has lease " + ToString(order.number) + " on inode " +
                      ToString(order.inode) + " 30 s after it was recalled");
        }
      }
    }
    recalls_ = std::move(waiting);
  }

  // A session that the master has ended is over for the checker from then on, whenever its client hears of it.
  void LookAtSessions() {
    master::TestMaster* core = master_->core();
    if (core != nullptr && core->log().tail_may_be_missing()) history_.OnMasterForgetful();
    if (core == nullptr) return;  // in its grace period it knows them already: they are answered when they are on disk
    for (const auto& client : clients_) {
      const SessionId id(client->session_id());
      if (!id || seen_ended_.contains(id)) continue;
      if (const master::Session* session = core->sessions().Find(id)) {
        // What it had not been told was safe may be revoked from now on.
        if (session->courtesy && seen_lapses_.emplace(core->incarnation(), session->lapse).second) history_.OnClientLost(client->node());
        continue;
      }
      seen_ended_.insert(id);
      history_.OnClientLost(client->node());
    }
  }

  // --- Faults ---

  void ChooseFaults() {
    if (world_.Chance(500)) world_.faults.loss_permille = static_cast<int>(world_.Random(20));
    if (world_.Chance(500)) world_.faults.repeat_permille = static_cast<int>(world_.Random(40));
    if (world_.Chance(500)) world_.faults.slow_permille = static_cast<int>(world_.Random(80));
    world_.faults.slow_ms = 50 + static_cast<int>(world_.Random(1500));
    fault_every_ms_ = 200 + world_.Random(2500);
    server_power_ = world_.Chance(300);
    master_power_ = world_.Chance(400);
    clients_crash_ = world_.Chance(500);
    focus_ = static_cast<Focus>(world_.Random(4));
    const bool any = options_.focus == Focus::kAny || options_.focus == Focus::kTakeBack || options_.focus == Focus::kAdministrators ||
                     options_.focus == Focus::kTruncations || EndsInDisaster();
    if (!any && !stale_master_) focus_ = options_.focus;
    if (snapshots_) focus_ = Focus::kEverything;
    if (group_) {
      master_faults_->Begin(hostile_until_);
      mix_ = {Focus::kPartition, Focus::kHungClient, Focus::kDisks, Focus::kLostAnswer, Focus::kLapse};
    }
    if (focus_ == Focus::kForgetfulServer) server_power_ = master_power_ = false;
    if (focus_ == Focus::kMasterPower) {
      server_power_ = false;
      master_power_ = true;
      clients_crash_ = world_.Chance(500);
    }
    if (focus_ == Focus::kEverything) {
      mix_ = {Focus::kEverything};
      for (Focus focus : {Focus::kMasterPower, Focus::kPartition, Focus::kHungClient, Focus::kDisks, Focus::kLostSession, Focus::kForgottenLease,
                          Focus::kLostAnswer, Focus::kForgetfulServer}) {
        if (world_.Chance(400) && (focus != Focus::kForgetfulServer || server_power_)) mix_.push_back(focus);
      }
    }
    NextFault();
  }

  void NextFault() {
    world_.At(world_.now() + 1 + static_cast<int64_t>(world_.Random(2 * fault_every_ms_)), [this] {
      if (world_.now() >= hostile_until_) return;
      OneFault();
      NextFault();
    });
  }

  int64_t Briefly() { return 20 + static_cast<int64_t>(world_.Random(world_.Chance(250) ? 8'000 : 900)); }
  ServerNode& AnyServer() { return *servers_[world_.Random(servers_.size())]; }
  ClientNode& AnyClient() { return *clients_[world_.Random(clients_.size())]; }
  NodeId AnyNode() {
    const uint64_t dice = world_.Random(servers_.size() + clients_.size() + 2);
    if (dice < 2) return master_->node();
    if (dice < 2 + servers_.size()) return servers_[dice - 2]->node();
    return clients_[dice - 2 - servers_.size()]->node();
  }

  // The ends of several rules have to meet in one moment: these runs try for that.
  void FocusedFault() {
    switch (mix_.empty() ? focus_ : mix_[world_.Random(mix_.size())]) {
      case Focus::kEverything:
        return Blackout();
      case Focus::kMasterPower: {  // much is unsynced when the power goes, perhaps with that of a client
        world_.CountFault("the master's disk stalled");
        const int64_t when = world_.now() + 50 + static_cast<int64_t>(world_.Random(2'000));
        master_->StallDisk(when + 100);
        return world_.At(when, [this] {
          if (!master_->up() || world_.now() >= hostile_until_) return;
          if (clients_crash_ && world_.Chance(500)) CrashClient(AnyClient());
          StopMaster(true);
        });
      }
      case Focus::kPartition: {  // renewals are answered late, and then not at all
        const NodeId client = AnyClient().node();
        const int64_t late = 300 + static_cast<int64_t>(world_.Random(1'200));
        const int64_t cut = 3'000 + static_cast<int64_t>(world_.Random(4'000));
        world_.CountFault("one-way partition");
        world_.Cut(master_->node(), client, late);
        return world_.At(world_.now() + late + 20 + static_cast<int64_t>(world_.Random(40)), [this, client, cut] {
          if (world_.now() >= hostile_until_) return;
          world_.CountFault("partition of a client and the master");
          world_.Cut(master_->node(), client, cut);
          world_.Cut(client, master_->node(), cut);
        });
      }
      case Focus::kHungClient: {
        world_.CountFault("a client hung");
        return AnyClient().Hang();
      }
      case Focus::kLostSession: {  // its end is not on the master's disk when the power goes, and the client comes back
        ClientNode& client = AnyClient();
        if (client.session_id() == 0 || one_lost_ || hostile_until_ - world_.now() < 8'000) return;
        one_lost_ = true;
        world_.CountFault("the master lost power right after a session ended");
        world_.Cut(master_->node(), client.node(), 6'000);
        world_.Cut(client.node(), master_->node(), 6'000);
        world_.At(world_.now() + 3'500, [this] { master_->StallDisk(world_.now() + 6'000); });
        return CutPowerAfter(SessionId(client.session_id()), world_.now() + 8'000);
      }
      case Focus::kLapse:
        return CutOffBeyondTerm();
      case Focus::kDisks:
        return DiskFault();
      case Focus::kForgottenLease: {
        const int64_t long_ms = 50 + static_cast<int64_t>(world_.Random(2'000));
        master_->StallDisk(world_.now() + long_ms + 100);
        ClientNode& writer = AnyClient();
        world_.Cut(writer.node(), AnyServer().node(), long_ms);  // it does not get what the others get
        return world_.At(world_.now() + long_ms, [this, &writer] {
          if (!master_->up() || hostile_until_ - world_.now() < 8'000) return;
          world_.CountFault("a writer and the master lost power at once");
          CrashClient(writer);
          StopMaster(true);
          for (const auto& server : servers_) {
            const int64_t late = static_cast<int64_t>(world_.Random(8'000));
            world_.Cut(server->node(), master_->node(), late);
            world_.Cut(master_->node(), server->node(), late);
          }
        });
      }
      case Focus::kForgetfulServer:
        return ForgetfulServer();
      case Focus::kLostAnswer:  // the answer to a recall is on its way when the master goes
        return LoseAnswer(world_.now() + 2'000);
      default:
        return;
    }
  }

  void Blackout() {
    world_.CountFault("any set of machines lost power at once");
    const int permille = world_.Chance(250) ? 1000 : 400;
    for (const auto& client : clients_) {
      if (clients_crash_ && world_.Chance(permille)) CrashClient(*client);
    }
    for (const auto& server : servers_) {
      if (!server_power_ || !world_.IsUp(server->node()) || !world_.Chance(permille)) continue;
      world_.CountFault("chunkserver lost power");
      server->LosePower();
      world_.At(world_.now() + Briefly(), [&server] { server->Boot(); });
    }
    if (master_power_ && world_.Chance(permille)) StopMaster(true);
  }

  // Of the two that confirmed a write one forgets it and the other is silent, while the third never heard of it and the writer is gone.
  void ForgetfulServer() {
    if (hostile_until_ - world_.now() < 8'000 || std::exchange(one_forgot_, true)) return;
    ClientNode& writer = AnyClient();
    const size_t first = world_.Random(servers_.size());
    const auto server = [this, first](size_t i) -> ServerNode& { return *servers_[(first + i) % servers_.size()]; };
    const int64_t long_ms = 50 + static_cast<int64_t>(world_.Random(1'000));
    world_.Cut(writer.node(), server(0).node(), long_ms);
    world_.At(world_.now() + long_ms, [this, &writer, &forgets = server(1), &silent = server(2)] {
      if (!world_.IsUp(forgets.node()) || !world_.IsUp(writer.node())) return;
      world_.CountFault("a writer and a chunkserver lost power at once");
      CrashClient(writer);
      forgets.LosePower();
      world_.At(world_.now() + 100, [&forgets] { forgets.Boot(); });
      const int64_t silence = 5'000 + static_cast<int64_t>(world_.Random(8'000));
      world_.Cut(silent.node(), master_->node(), silence);
      world_.Cut(master_->node(), silent.node(), silence);
    });
  }

  void LoseAnswer(int64_t until) {
    if (!master_->up() || world_.now() >= std::min(until, hostile_until_)) return;
    for (const auto& client : clients_) {
      const SessionId session(client->session_id());
      if (!session || master_->core()->leases().PendingRecalls(session).empty()) continue;
      world_.CountFault("the answer to a recall lost with the master");
      const int64_t long_ms = 20 + static_cast<int64_t>(world_.Random(300));
      world_.Cut(client->node(), master_->node(), long_ms);
      return world_.At(world_.now() + long_ms - 1, [this] {
        if (world_.now() < hostile_until_) StopMaster(master_power_);
      });
    }
    world_.At(world_.now() + 2, [this, until] { LoseAnswer(until); });
  }

  void CutOffBeyondTerm() {
    const int64_t long_ms = 5'000 + static_cast<int64_t>(world_.Random(5'000));
    if (one_lost_ || world_.now() + long_ms > hostile_until_) return;
    one_lost_ = true;
    world_.CountFault("a client cut off for longer than its term");
    const NodeId client = AnyClient().node();
    world_.Cut(master_->node(), client, long_ms);
    world_.Cut(client, master_->node(), long_ms);
    world_.At(world_.now() + long_ms, [this] { one_lost_ = false; });
    if (world_.Chance(700)) world_.At(world_.now() + static_cast<int64_t>(world_.Random(long_ms)), [this] { StopMaster(master_power_); });
  }

  void CutPowerAfter(SessionId session, int64_t until) {
    world_.At(world_.now() + 10, [this, session, until] {
      if (!master_->up() || world_.now() >= until) {
        one_lost_ = false;
      } else if (master_->core()->sessions().Find(session) != nullptr && !master_->core()->sessions().IsCourtesy(session)) {
        CutPowerAfter(session, until);
      } else {
        world_.At(world_.now() + 50 + static_cast<int64_t>(world_.Random(1'000)), [this] {
          one_lost_ = false;
          if (world_.now() < hostile_until_) StopMaster(true);
        });
      }
    });
  }

  void DiskFault() {
    ServerNode& server = AnyServer();
    const int64_t until = std::min(world_.now() + Briefly(), hostile_until_);
    switch (world_.Random(3)) {
      case 0:
        world_.CountFault("a chunkserver's disk full");
        return server.server().FillDisk(until);
      case 1:
        world_.CountFault("a chunkserver's disk slow");
        return server.server().SlowDisk(until, 5 + static_cast<int64_t>(world_.Random(1'500)));
      default:
        if (!world_.IsUp(server.node()) || std::exchange(one_away_, true)) return;
        world_.CountFault("a chunkserver away until everything had changed");
        server.Crash();
        return world_.At(hostile_until_ + 10'000, [&server] { server.Boot(); });
    }
  }

  void CrashClient(ClientNode& client) {
    if (!world_.IsUp(client.node())) return;
    world_.CountFault("client crashed");
    network_.ProcessGone(client.node());
    client.Crash();
    world_.At(world_.now() + Briefly(), [&client] { client.Boot(); });
  }

  // Before any replica has the truncation, or when some may.
  void CrashTruncating(ClientNode& client) {
    if (world_.now() >= hostile_until_ || world_.Chance(400)) return;
    world_.At(world_.now() + static_cast<int64_t>(world_.Chance(500) ? 0 : world_.Random(50)), [this, &client] {
      world_.CountFault("a writer crashed in its truncation");
      CrashClient(client);
    });
  }

  void OneFault() {
    if (group_ && world_.Chance(600)) return master_faults_->InjectOne();
    if (stale_master_ && world_.Chance(400)) return stale_master_->Act();
    if (options_.away_ms != 0 && long_away_ == nullptr && world_.IsUp(servers_[0]->node()) && world_.Chance(300)) {
      long_away_ = servers_[0].get();
      return long_away_->Crash();
    }
    if (administrator_ && world_.Chance(300)) return administrator_->Act(!server_power_ && !corrupted_);
    if (focus_ != Focus::kNone && world_.Chance(focus_ == Focus::kHungClient ? 100 : group_ ? 250 : 500)) return FocusedFault();
    switch (world_.Random(12)) {
      case 0:
      case 1: {
        ServerNode& server = AnyServer();
        if (!world_.IsUp(server.node())) return;
        if (server_power_ && world_.Chance(400)) {
          world_.CountFault("chunkserver lost power");
          server.LosePower();
        } else {
          world_.CountFault("chunkserver crashed");
          server.Crash();
        }
        world_.At(world_.now() + Briefly(), [&server] { server.Boot(); });
        return;
      }
      case 2:
      case 3:
        return StopMaster(master_power_ && world_.Chance(600));
      case 4: {
        if (clients_crash_) CrashClient(AnyClient());
        return;
      }
      case 5:
        return world_.Pause(AnyNode(), Briefly());
      case 6:
      case 7:
      case 8: {
        NodeId one = AnyNode();
        NodeId other = AnyNode();
        int64_t duration = Briefly();
        if (world_.Chance(400)) {  // a client that reaches the data but not the master
          one = AnyClient().node();
          other = master_->node();
          duration += 3'000;
        }
        world_.CountFault("one-way partition");
        world_.Cut(one, other, duration);
        if (world_.Chance(600)) world_.Cut(other, one, duration);
        return;
      }
      case 9:
        return network_.ResetOne();
      case 10:
        world_.CountFault("the master's disk stalled");
        return master_->StallDisk(world_.now() + Briefly());
      default: {
        if (corrupted_ || server_power_ || (administrator_ && administrator_->lost()) || !wholeness_->EverythingIsThreefold()) return;
        corrupted_ = true;
        world_.CountFault("block damaged");
        return AnyServer().server().CorruptOne();
      }
    }
  }

  void StopMaster(bool power) {
    if (!master_->up()) return;
    if (group_) return master_faults_->Strike(group_->leader());
    network_.ProcessGone(kMaster);
    if (power) {
      world_.CountFault("master lost power");
      if (single_->LosePower()) history_.OnMasterPowerLoss([&](InodeId inode) { return single_->HasOnDisk(inode); });
    } else {
      world_.CountFault("master crashed");
      single_->CrashProcess();
    }
    world_.At(world_.now() + Briefly(), [this] { single_->Boot(); });
  }

  const ServiceOptions options_;
  World world_;
  Network network_;
  History history_;
  std::vector<std::unique_ptr<NodeClock>> clocks_;
  std::unique_ptr<MasterNode> single_;
  std::unique_ptr<MasterGroup> group_;
  Masters* master_ = nullptr;  // whichever of the two exists
  std::optional<MasterFaults> master_faults_;
  std::optional<MasterDrills> drills_;
  std::vector<std::unique_ptr<ServerNode>> servers_;
  std::vector<std::unique_ptr<ClientNode>> clients_;
  std::set<std::pair<uint64_t, uint64_t>> seen_lapses_;  // by incarnation of the master
  std::unique_ptr<Administrator> administrator_;  // none: nobody changes anything
  std::unique_ptr<Wholeness> wholeness_;
  std::optional<StaleMaster> stale_master_;
  std::optional<SnapshotUser> snapshots_;
  std::set<SessionId> seen_ended_;
  int64_t hostile_until_ = 0;
  uint64_t fault_every_ms_ = 1'000;
  std::map<std::pair<SessionId, uint64_t>, int64_t> recalls_;  // by session and lease: seen unanswered since
  Focus focus_ = Focus::kNone;
  std::vector<Focus> mix_;  // of kEverything: those that this seed has
  ServerNode* long_away_ = nullptr;
  bool small_chunks_ = false;  // files have several of them
  bool server_power_ = false;
  bool master_power_ = false;
  bool clients_crash_ = false;
  bool corrupted_ = false;
  bool one_away_ = false;
  bool one_lost_ = false;
  bool one_forgot_ = false;
};

}  // namespace

SimulationResult SimulateService(const ServiceOptions& options) { return Simulation(options).Run(); }

}  // namespace cairn::sim::service
