#include "tests/sim/service/return_drill.h"

#include <algorithm>
#include <string>
#include <vector>

#include "client/replicas/replicas.h"
#include "common/wire/content_digest.h"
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

// One server forgets an overwrite, while the writer's layout still names it.
void AskForDigestsAfterPowerCuts(Cluster& cluster, InodeId inode) {
  for (uint8_t value = 3; value < 7; ++value) {
    cluster.Do("it is overwritten", [&](const App& app) { return FillFile(app, inode, std::byte{value}); });
    ServerNode& forgetful = *cluster.servers[cluster.world.Between(0, std::ssize(cluster.servers) - 1)];
    client::Handle handle = client::Handle::kNone;
    cluster.Do("it is opened", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(handle, app.client.Open(app.caller, inode, {}));
      return Status::Ok();
    });
    for (const auto& server : cluster.servers)
      server.get() == &forgetful ? server->LosePower() : server->Crash();
    forgetful.Boot();
    cluster.RunFor(cluster.world.Between(500, 2'000));
    cluster.Do("its digest is asked for", [&](const App& app) {
      const wire::Digest wanted = wire::DigestOfRange(std::vector(kReturnedBytes, std::byte{value}));
      wire::Digest digest{};
      if (app.client.replicas()->Digests(handle, 0, {&digest, 1}).ok() && digest != wire::Digest{}) {
        cluster.world.Mark("a replica gave a digest");
        if (digest != wanted) cluster.world.Fail("a digest is not that of the file's content");
      }
      (void)app.client.Close(handle);  // nothing was written through it
      return Status::Ok();
    });
    for (const auto& server : cluster.servers) {
      if (server.get() != &forgetful) server->Boot();
    }
    cluster.RunFor(20'000);
  }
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
  AskForDigestsAfterPowerCuts(cluster, files.back());
  cluster.AddServer().Boot();
  cluster.RunFor(15'000);
  ServerNode& away =
      **std::ranges::max_element(cluster.servers, {}, [](const auto& one) { return DrillReplicasOn(*one); });
  world.Chance(300) ? away.LosePower() : away.Crash();
  world.CountFault("a server stayed away until its replicas were replaced");
  cluster.RunFor(world.Between(0, 20'000));
  for (size_t i = 0; i < files.size(); i += 2)
    cluster.Do("it is overwritten", [&](const App& app) { return FillFile(app, files[i], std::byte{2}); });
  cluster.Do("the others get fuller", [&](const App& app) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                           app.client.Create(app.caller, site.directory, "ballast", {}, {.write = true}));
    const Status written = app.client.Write(file.handle, 0, std::vector(200'000, std::byte{9})).status();
    const Status closed = app.client.Close(file.handle);
    return written.ok() ? closed : written;
  });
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
