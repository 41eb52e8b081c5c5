#include "tests/sim/service/relay_drill.h"

#include <fmt/format.h>

#include <vector>

namespace cairn::sim::service {
namespace {

constexpr size_t kLanePieceBytes = 256 << 10;
constexpr size_t kLanePieces = 8;

// The oldest connection to a server is the ordered one.
void BreakLanes(Cluster& cluster, NodeId client, bool stall, bool ordered_too) {
  World& world = cluster.world;
  for (const auto& server : cluster.servers) {
    const auto open = cluster.kernel.network().Between(client, server->node());
    for (size_t lane = ordered_too ? 0 : 1; lane < open.size(); ++lane) {
      world.Mark(stall ? "a lane stalled" : "a lane died");
      world.At(world.now() + world.Between(0, 5), [&world, stall, end = open[lane]] {
        stall ? end->Stall(world.now() + 15'000) : end->Reset();
      });
    }
  }
}

// New lanes break too, so that reconnecting cannot stand in for the ordered connection.
void KeepBreakingLanes(Cluster& cluster, NodeId client, bool stall, int64_t until_ms) {
  if (cluster.world.now() >= until_ms) return;
  BreakLanes(cluster, client, stall, /*ordered_too=*/false);
  cluster.world.At(cluster.world.now() + 6,
                   [=, &cluster] { KeepBreakingLanes(cluster, client, stall, until_ms); });
}

Status UseBreakingLanes(Cluster& cluster, const Site& site, const App& app, NodeId node) {
  // Each server's stall is found separately, after a second.
  const int64_t longest_write_ms = 1'100 * std::ssize(cluster.servers);
  World& world = cluster.world;
  CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                         app.client.Create(app.caller, site.directory, NodeName(node), {},
                                           {.read = true, .write = true, .direct = true}));
  const auto piece = [](size_t number) {
    return std::vector(kLanePieceBytes, static_cast<std::byte>('a' + number));
  };
  for (size_t number = 0; number < kLanePieces; ++number) {
    if (number == kLanePieces / 2)
      KeepBreakingLanes(cluster, node, /*stall=*/world.Chance(600), world.now() + 2 * longest_write_ms);
    const int64_t began_ms = world.now();
    site.Note(app, "a write by a lane",
              app.client.Write(file.handle, number * kLanePieceBytes, piece(number)).status());
    if (const int64_t took_ms = world.now() - began_ms; took_ms > longest_write_ms)
      world.Fail(fmt::format("liveness: a write takes {} ms while only lanes are broken", took_ms));
  }
  CAIRN_RETURN_IF_ERROR(app.client.Close(file.handle));
  cluster.kernel.threads().Sleep(20'000);  // until it is sealed, and lanes are used again
  CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                         app.client.Open(app.caller, file.entry.attr.inode, {.read = true}));
  const bool stall = world.Chance(600);
  for (size_t number = kLanePieces; number-- > 0;) {  // backwards, so that nothing is read ahead
    if (number == kLanePieces / 2) BreakLanes(cluster, node, stall, /*ordered_too=*/world.Chance(500));
    std::vector<std::byte> bytes(kLanePieceBytes);
    site.Note(app, "a read by a lane", app.client.Read(handle, number * kLanePieceBytes, bytes).status());
    if (bytes != piece(number)) world.Fail("a read by a lane returned other bytes than were written");
  }
  return app.client.Close(handle);
}

}  // namespace

void RunRelayDrill(Cluster& cluster, const Site& site) {
  constexpr int64_t kLongestWriteMs = 900;
  World& world = cluster.world;
  const std::vector<std::byte> payload(64 << 10);
  for (const auto& server : cluster.servers) {
    cluster.Do("writes go on beside a frozen server", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                             app.client.Create(app.caller, site.directory, NodeName(server->node()), {},
                                               {.write = true, .direct = true}));
      for (int write = 0; write < 8; ++write) {
        if (write == 4) world.Pause(server->node(), 5'000);
        const int64_t began_ms = world.now();
        site.Note(app, "a relayed write", app.client.Write(file.handle, 0, payload).status());
        if (const int64_t took_ms = world.now() - began_ms; took_ms > kLongestWriteMs)
          world.Fail(fmt::format("liveness: a write takes {} ms while only {} is frozen", took_ms,
                                 NodeName(server->node())));
      }
      return app.client.Close(file.handle);
    });
    cluster.RunFor(10'000);
  }
  ClientNode& by = *cluster.clients[world.Random(cluster.clients.size())];
  cluster.Do(
      "work goes on beside broken lanes",
      [&](const App& app) { return UseBreakingLanes(cluster, site, app, by.node()); }, &by);
}

}  // namespace cairn::sim::service
