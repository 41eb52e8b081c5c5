#include "tests/sim/service/simulation.h"

#include <deque>
#include <optional>

#include "tests/sim/service/adoption_drill.h"
#include "tests/sim/service/applications.h"
#include "tests/sim/service/cluster.h"
#include "tests/sim/service/cold_seasons.h"
#include "tests/sim/service/cold_watch.h"
#include "tests/sim/service/data_set_drill.h"
#include "tests/sim/service/disaster.h"
#include "tests/sim/service/faults.h"
#include "tests/sim/service/grant_watch.h"
#include "tests/sim/service/late_sync_drill.h"
#include "tests/sim/service/late_writer_drill.h"
#include "tests/sim/service/master_drills.h"
#include "tests/sim/service/master_watch.h"
#include "tests/sim/service/own_process.h"
#include "tests/sim/service/power_cut_drill.h"
#include "tests/sim/service/read_only_drill.h"
#include "tests/sim/service/relay_drill.h"
#include "tests/sim/service/restore_drill.h"
#include "tests/sim/service/restorer.h"
#include "tests/sim/service/times_drill.h"
#include "tests/sim/service/return_drill.h"
#include "tests/sim/service/turns_drill.h"
#include "tests/sim/service/wholeness.h"

namespace cairn::sim::service {
namespace {

// A message that arrives after its chunk was erased makes a copy again. Only the master's patrol, every ten minutes, finds that.
constexpr int64_t kPatrolMs = 660'000;

class Simulation {
 public:
  Simulation(Kernel* kernel, const ServiceOptions& options) : cluster_(kernel, options) {
    sites_.emplace_back(&cluster_, "first");
    if (cluster_.Has(kRestore) || options.focus == Focus::kVolumes) sites_.emplace_back(&cluster_, "second");
    if (cluster_.group) {
      drills_.emplace(&world_, cluster_.group.get(), [this](int64_t duration_ms) { cluster_.RunFor(duration_ms); },
                      [this] { cluster_.clients.front()->Visit(); }, [this](bool quiet) { cluster_.SetQuiet(quiet); });
    }
  }

  // Returns the steps that applications finished.
  uint64_t Run() {
    for (const auto phase : {&Simulation::Boot, &Simulation::Prepare, &Simulation::Disturb, &Simulation::Heal, &Simulation::Verify,
                             &Simulation::Strike, &Simulation::Clear}) {
      if (world_.failure().empty()) (this->*phase)();
    }
    if (drills_) {
      drills_->AwaitEqualStores();
      std::ranges::for_each(cluster_.group->members(), &ReplicatedMaster::Crash);  // which counts their rare paths
    }
    uint64_t steps = 0;
    for (const auto& client : cluster_.clients) {
      client->MarkCounted();
      steps += client->finished_steps();
    }
    return steps;
  }

 private:
  Applications& InUse() { return sites_.front().site().rolled_back ? sites_.back() : sites_.front(); }

  void AddClient(bool write_behind = false) {
    const bool second = options_.focus == Focus::kVolumes && cluster_.clients.size() % 2 == 1;
    const auto used = [this, second]() -> Applications& { return second ? sites_.back() : InUse(); };
    const auto inspect = [this, used](NodeId node, client::ClientImpl& client) { watch_.Inspect(node, client, used().site()); };
    cluster_.AddClient({.client = {.write_behind = write_behind}, .step = [used](const App& app) { used().Step(app); }, .inspect = inspect}).Boot();
  }

  void Boot() {
    faults_.BootMasters();
    if (drills_) {
      cluster_.RunFor(1'000);
      drills_->AwaitEqualStores();
    }
    for (const auto& server : cluster_.servers) {  // ids are given in order of the first contact
      server->Boot();
      cluster_.Await("a server joins", 20'000, [&] { return server->disk().identity().server == server->id() ? "" : "it has no id"; });
    }
    for (int count = cluster_.Has(kQueues) ? 2 : 0; count > 0; --count) AddClient(/*write_behind=*/true);
    for (int64_t count = options_.focus == Focus::kVolumes ? 4 : world_.Between(2, 3); count > 0; --count) AddClient();
  }

  void Prepare() {
    const uint64_t chunk_bytes = master::kMinChunkBytes << (world_.Chance(600) ? 0 : world_.Chance(500) ? 2 : 10);
    cluster_.ChangePolicy([chunk_bytes](proto::Policy& policy) { policy.set_chunk_bytes(chunk_bytes); });
    if (cluster_.Has(kCold)) SetColdPolicy(cluster_);
    if (cluster_.Has(kQuotas)) cluster_.SetQuota(kRootInode, world_.Between(100, 800) << 10, 0);
    if (options_.focus == Focus::kVolumes) CreateVolumes();
    for (Applications& site : sites_) cluster_.Do("the applications start", [&](const App& app) { return site.Prepare(app); });
  }

  void CreateVolumes() {
    for (Applications& site : sites_) {
      proto::VolumesRequest request;
      request.set_action(proto::VolumesRequest::CREATE);
      request.set_name(site.site().name);
      cluster_.masters.Post([request](master::TestMaster& core) { core.parts().volume_admin.Answer(request, [](const auto&) {}); });
    }
    cluster_.RunFor(1'000);
  }

  void Disturb() {
    const Focus focus = options_.focus;
    InUse().site().errors_allowed = focus != Focus::kCalm && focus != Focus::kFrozenRelay && focus != Focus::kMasterDrills;
    if (focus == Focus::kFrozenRelay) return RunRelayDrill(cluster_, InUse().site());
    if (focus == Focus::kLateSync) return RunLateSyncDrill(cluster_, InUse().site());
    if (focus == Focus::kPowerCuts) return RunPowerCutDrill(cluster_, InUse().site());
    if (focus == Focus::kDataSets) return RunDataSetDrill(cluster_, InUse().site());
    if (focus == Focus::kTurns) return RunTurnsDrill(cluster_, InUse().site());
    if (focus == Focus::kReturns) return RunReturnDrill(cluster_, InUse().site());
    if (focus == Focus::kTimes) return RunTimesDrill(cluster_, InUse().site());
    if (focus == Focus::kReadOnlyDisks) return RunReadOnlyDrill(cluster_, InUse().site());
    if (focus == Focus::kMovedDisks) return RunAdoptionDrill(cluster_, InUse().site());
    if (focus == Focus::kLateWriter) return RunLateWriterDrill(cluster_, InUse().site());
    if (focus == Focus::kRotatedRestore && cluster_.Has(kMetadata) && world_.Chance(500))
      return RunLostMastersDrill(cluster_, restorer_, InUse().site());
    if (focus == Focus::kRotatedRestore) return RunRestoreDrill(cluster_, restorer_, InUse().site());
    cluster_.SetQuiet(false);
    if (cluster_.Has(kCold)) BeginColdSeasons(cluster_, options_.hostile_ms / (focus == Focus::kCalm ? 2 : 1));
    if (focus == Focus::kCalm) return cluster_.RunFor(options_.hostile_ms / 2);
    if (focus == Focus::kMasterDrills) return drills_->Run(options_.drill, options_.seed);
    const int64_t restore_ms = cluster_.Has(kRestore) ? world_.Between(1'000, options_.hostile_ms / 2) : 0;
    cluster_.copy_disks.SetFaulty(true);
    faults_.Begin(restore_ms + options_.hostile_ms);
    if (cluster_.Has(kRestore)) {
      restorer_.BackUp();
      world_.At(world_.now() + world_.Between(0, restore_ms - 1), [this] { restorer_.BackUp(); });
      cluster_.RunFor(restore_ms);
      if (cluster_.Has(kMetadata) && world_.Chance(500)) restorer_.TakeCopy();
      restorer_.Restore();
      InUse().site().rolled_back = true;
    }
    cluster_.RunFor(options_.hostile_ms);
    faults_.End();
    cluster_.copy_disks.SetFaulty(false);
    cluster_.RunFor(2'000);
  }

  void Heal() {
    cluster_.SetQuiet(true);
    if (drills_) drills_->AwaitEqualStores();
    AddClient();
    Administrator* administrator = faults_.administrator();
    const int64_t list_after_ms = world_.now() + options_.peace_ms / 2;
    const auto why_not_whole = [&]() -> std::string {
      if (cluster_.masters.committing()) return "the master is in a round";  // whose budget the checks' reads would spend
      restorer_.AcceptLosses();
      if (administrator != nullptr) administrator->ReturnServers();
      const std::string why = wholeness_.WhyNot();
      if (ClientNode& lister = *cluster_.clients.back(); !why.empty() && lister.idle() && world_.now() > list_after_ms) {
        lister.Start([this](const App& app) {
          for (const Applications& site : sites_) site.List(app);
        });
      }
      return why.empty() && administrator != nullptr ? wholeness_.WhyNotAsPolicySays() : why;
    };
    cluster_.Await("promise 4: the cluster heals", options_.peace_ms, why_not_whole);
    cluster_.timeline.OnHealed();
    if (cluster_.Has(kMetadata)) cluster_.copy_disks.AwaitAndCompare();
    if (!world_.cases.Judge(Checked::kPolicies, ExcuseIf(administrator == nullptr, Excuse::kNoAdministrator))) return;
    cluster_.Await("surplus copies go", kPatrolMs, [&] { return why_not_whole() + wholeness_.WhatIsLeftOver(); });
  }

  // By the client that came after the faults, which has no data cached.
  void Verify() {
    if (options_.focus == Focus::kVolumes) cluster_.Do("everything can be read", [this](const App& app) { return sites_.back().Verify(app); });
    if (cluster_.Do("everything can be read", [this](const App& app) { return InUse().Verify(app); })) wholeness_.CheckMetadata();
  }

  void Strike() {
    Disaster disaster(&cluster_, &wholeness_, [this] { faults_.StopMaster(false); });
    if (options_.focus == Focus::kFullCluster) disaster.FillDisks();
    if (options_.focus != Focus::kDestroyedServers) return;
    disaster.DestroyServers();
    Verify();
  }

  void Clear() {
    for (Applications& site : sites_) cluster_.Do("promise 5: everything can be deleted", [&](const App& app) { return site.Clear(app); });
    const int64_t late_ms = world_.now() + kPatrolMs / 2;
    const bool gone = cluster_.Await("deleted files give their space back", kPatrolMs, [&] {
      std::string who = wholeness_.WhoHasBytes();
      if (ClientNode& remover = *cluster_.clients.back(); !who.empty() && remover.idle() && world_.now() > late_ms) {
        remover.Start([this](const App& app) {
          for (const Applications& site : sites_) (void)site.RemoveLateSnapshots(app);  // or in the next round
        });
      }
      return who;
    });
    if (gone) wholeness_.CheckMetadata();
  }

  Cluster cluster_;
  const ServiceOptions& options_ = cluster_.options;
  World& world_ = cluster_.world;
  MasterWatch watch_{&cluster_};
  GrantWatch grants_{&cluster_};
  ColdWatch cold_{&cluster_};
  Wholeness wholeness_{&cluster_};
  Faults faults_{&cluster_, &wholeness_};
  Restorer restorer_{&cluster_};
  std::optional<MasterDrills> drills_;
  std::deque<Applications> sites_;
};

}  // namespace

Focus FocusOfSeed(uint64_t seed) {
  World dice(~seed, false);
  if (dice.Chance(500)) return dice.Chance(500) ? Focus::kEverything : Focus::kAny;
  return static_cast<Focus>(dice.Between(0, static_cast<int>(kLastFocus)));
}

std::string MixName(Mix mix) {
  std::string names;
  for (size_t bit = 0; bit < std::size(kIngredientNames); ++bit) {
    if ((mix >> bit & 1) != 0) names.append(names.empty() ? "" : ",").append(kIngredientNames[bit]);
  }
  return names.empty() ? "none" : names;
}

SimulationResult SimulateService(const ServiceOptions& options) {
  return RunInOwnProcess(options.seed ^ 0x5EC7ull << 40, options.trace, [&](Kernel* kernel) { return (new Simulation(kernel, options))->Run(); });
}

}  // namespace cairn::sim::service
