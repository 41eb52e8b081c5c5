#include "tests/sim/service/cold_seasons.h"

#include <algorithm>
#include <cstdint>

namespace cairn::sim::service {
namespace {

std::optional<NodeId> wrong_encoder;  // each run has a process of its own

void NextSeason(Cluster& cluster, int64_t until_ms, bool quiet) {
  World& world = cluster.world;
  cluster.SetQuiet(quiet);
  if (!quiet && world.Chance(300)) SetColdPolicy(cluster);
  if (quiet && world.Chance(100))
    cluster.ChangePolicy([](proto::Policy& policy) { policy.mutable_cold()->set_after_seconds(0); });
  const int64_t next_ms = world.now() + (quiet ? world.Between(1'000, 3'500) : world.Between(200, 3'000));
  if (next_ms < until_ms)
    world.At(next_ms, [&cluster, until_ms, quiet] { NextSeason(cluster, until_ms, !quiet); });
}

}  // namespace

CAIRN_WRAP(ec_encode_data, void, int length, int k, int rows, uint8_t* tables, uint8_t** in, uint8_t** out) {
  Real_ec_encode_data(length, k, rows, tables, in, out);
  Kernel* kernel = Kernel::OfThread();
  if (kernel == nullptr || kernel->node() != wrong_encoder) return;
  kernel->world().CountFault("a server computed a wrong fragment");
  out[rows - 1][0] ^= 1;
}

void SetColdPolicy(Cluster& cluster) {
  World& world = cluster.world;
  const int64_t fragments = world.Between(3, std::min<int64_t>(std::ssize(cluster.servers), 4));
  const int64_t parities = world.Between(1, 2);
  proto::ColdPolicy cold;
  cold.set_after_seconds(1);
  cold.set_data_fragments(static_cast<uint32_t>(fragments - parities));
  cold.set_parity_fragments(static_cast<uint32_t>(parities));
  cold.set_compress(world.Chance(500));
  world.Trace("the cold policy becomes " + cold.ShortDebugString());
  cluster.ChangePolicy([cold](proto::Policy& policy) {
    policy.set_failure_domain("host");
    *policy.mutable_cold() = cold;
  });
}

void BeginColdSeasons(Cluster& cluster, int64_t duration_ms) {
  World& world = cluster.world;
  if (cluster.options.focus == Focus::kConversions && world.Chance(250))
    wrong_encoder = cluster.servers.back()->node();
  world.At(world.now() + duration_ms, [] { wrong_encoder.reset(); });
  NextSeason(cluster, world.now() + duration_ms, false);
}

}  // namespace cairn::sim::service
