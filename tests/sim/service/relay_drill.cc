#include "tests/sim/service/relay_drill.h"

#include <fmt/format.h>

#include <vector>

namespace cairn::sim::service {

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
}

}  // namespace cairn::sim::service
