#include "tests/sim/service/adoption_drill.h"

#include <algorithm>
#include <vector>

#include "tests/sim/service/cold_seasons.h"

namespace cairn::sim::service {
namespace {

constexpr size_t kOnlyCopyBytes = 4000;  // no other chunk has this length

// Returns as soon as the disk is the new server's.
ServerNode& MoveDiskToNewServer(Cluster& cluster, ServerNode& former, int64_t on_the_way_ms) {
  ServerNode& heir = cluster.AddServer();
  heir.TakeDiskOf(former);
  cluster.world.CountFault("disk moved to another server");
  former.Boot();
  cluster.RunFor(on_the_way_ms);
  heir.Boot();
  for (int waited_ms = 0; waited_ms < 20'000 && heir.disk().identity().server != heir.id(); ++waited_ms)
    cluster.RunFor(1);
  if (heir.disk().identity().server != heir.id()) cluster.world.Fail("the disk is not adopted");
  return heir;
}

void SetReplicasOfRoot(Cluster& cluster, uint32_t replicas) {
  cluster.ChangePolicy([replicas](proto::Policy& policy) {
    policy.set_replicas(replicas);
    policy.set_write_quorum(replicas / 2 + 1);
  });
  cluster.RunFor(1'000);
}

// It is never fsynced, so its former server's "I have nothing" looks like a power cut.
void MoveOnlyCopy(Cluster& cluster, const Site& site) {
  const std::vector written(kOnlyCopyBytes, std::byte{1});
  SetReplicasOfRoot(cluster, 1);
  InodeId inode;
  cluster.Do("a file is made", [&](const App& app) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                           app.client.Create(app.caller, site.directory, "late", {}, {.write = true}));
    inode = file.entry.attr.inode;
    CAIRN_RETURN_IF_ERROR(app.client.Write(file.handle, 0, written).status());
    return app.client.Close(file.handle);
  });
  const auto read = [&](const App& app) -> Status {
    std::vector<std::byte> found(kOnlyCopyBytes);
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, inode, {}));
    Status status = app.client.Read(handle, 0, found).status();
    if (status.ok() && found != written) cluster.world.Fail("an only copy was lost with its move");
    CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
    return status;
  };
  cluster.Do("a reader has it sealed", read, cluster.clients.front().get());
  cluster.RunFor(15'000);
  const auto holder = std::ranges::find_if(cluster.servers, [](const auto& server) {
    return std::ranges::count(server->disk().Report(), kOnlyCopyBytes, &ModelStore::Info::length) != 0;
  });
  if (holder == cluster.servers.end()) return cluster.world.Fail("no server has the file");
  ServerNode& heir = MoveDiskToNewServer(cluster, **holder, 3'000);
  cluster.RunFor(cluster.world.Between(1, 60));
  cluster.world.Pause(heir.node(), 1'000);
  cluster.RunFor(900);
  heir.Crash();
  cluster.RunFor(cluster.world.Between(1, 8'000));
  heir.Boot();
  cluster.RunFor(5'000);
  cluster.Do("the moved copy is read", read);
  SetReplicasOfRoot(cluster, 3);
}

void MoveDiskUnderApplications(Cluster& cluster) {
  World& world = cluster.world;
  cluster.SetQuiet(false);
  if (cluster.Has(kCold)) BeginColdSeasons(cluster, cluster.options.hostile_ms);
  cluster.RunFor(world.Between(1'000, 8'000));
  ServerNode& former = *cluster.servers[world.Random(cluster.servers.size())];
  former.LosePower();
  MoveDiskToNewServer(cluster, former, world.Chance(600) ? 1 : world.Between(1, 4'000));
  cluster.RunFor(cluster.options.hostile_ms);
}

}  // namespace

void RunAdoptionDrill(Cluster& cluster, const Site& site) {
  cluster.options.seed % 2 == 1 ? MoveOnlyCopy(cluster, site) : MoveDiskUnderApplications(cluster);
}

}  // namespace cairn::sim::service
