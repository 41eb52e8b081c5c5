#include "tests/sim/service/return_drill.h"

#include <algorithm>
#include <string>
#include <vector>

#include "tests/sim/service/cold_seasons.h"

namespace cairn::sim::service {
namespace {

constexpr size_t kReturnedBytes = 3999;  // no other chunk has this length
constexpr size_t kReturnedFiles = 8;

Status FillFile(const App& app, InodeId inode, std::byte value) {
  CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, inode, {.write = true}));
  const Status written = app.client.Write(handle, 0, std::vector(kReturnedBytes, value)).status();
  const Status closed = app.client.Close(handle);
  return written.ok() ? closed : written;
}

size_t DrillReplicasOn(ServerNode& server) {
  return std::ranges::count(server.disk().Report(), kReturnedBytes, &ModelStore::Info::length);
}

}  // namespace

void RunReturnDrill(Cluster& cluster, const Site& site) {
  World& world = cluster.world;
  std::vector<InodeId> files(kReturnedFiles);
  for (size_t i = 0; i < files.size(); ++i) {
    cluster.Do("a file is made", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(
          const client::Created file,
          app.client.Create(app.caller, site.directory, "returns" + std::to_string(i), {}, {.write = true}));
      files[i] = file.entry.attr.inode;
      CAIRN_RETURN_IF_ERROR(app.client.Close(file.handle));
      return FillFile(app, files[i], std::byte{1});
    });
  }
  cluster.AddServer().Boot();
  cluster.RunFor(15'000);
  ServerNode& away =
      **std::ranges::max_element(cluster.servers, {}, [](const auto& one) { return DrillReplicasOn(*one); });
  world.Chance(300) ? away.LosePower() : away.Crash();
  world.CountFault("a server stayed away until its replicas were replaced");
  cluster.RunFor(world.Between(0, 20'000));
  for (size_t i = 0; i < files.size(); i += 2)
    cluster.Do("it is overwritten", [&](const App& app) { return FillFile(app, files[i], std::byte{2}); });
  cluster.RunFor(20'000);
  cluster.SetQuiet(false);
  if (cluster.Has(kCold)) BeginColdSeasons(cluster, cluster.options.hostile_ms);
  away.Boot();
  if (world.Chance(500)) {
    cluster.RunFor(world.Between(900, 1'600));
    world.Chance(500) ? away.LosePower() : away.Crash();
    cluster.RunFor(world.Between(1, 3'000));
    away.Boot();
  }
  cluster.RunFor(cluster.options.hostile_ms);
  if (DrillReplicasOn(away) != 0) world.Mark("a returning server kept a replica");
}

}  // namespace cairn::sim::service
