#include "tests/sim/service/data_path.h"

#include <atomic>
#include <utility>

namespace cairn::sim::service {

DataPath::DataPath(World* world, NodeId node, const Clock* clock, ClientSession* session, Options options)
    : world_(*world),
      fibers_(world, node),
      watch_(world),
      dirty_budget_((16 + world->Random(64)) * kCellBytes, clock, &fibers_),
      // The history takes a write within a slot for atomic, so the window must not split it.
      window_(dirty_budget_.limit_bytes(), {.total_bytes = 2 * kCellBytes, .mutation_bytes = 1u << 20}),
      clean_budget_((4 + world->Random(64)) * kCellBytes, clock, &fibers_),
      master_(world, session, &fibers_, &watch_),
      transport_(world, node, clock, std::move(options.servers), &fibers_, &watch_,
                 std::move(options.after_reply)),
      seals_(&transport_, &counters_.requests),
      context_{.transport = &transport_,
               .servers = &servers_,
               .master = &master_,
               .clock = clock,
               .dirty_budget = &dirty_budget_,
               .clean_budget = &clean_budget_,
               .executor = &fibers_,
               .waiter = &fibers_,
               .seals = &seals_,
               .window = &window_,
               .counters = &counters_} {
  client::FileDataOptions& limits = context_.options;
  limits.window_bytes = (1 + world_.Random(16)) * kCellBytes;
  limits.laggard_bytes = (8 + world_.Random(32)) * kCellBytes;
  limits.read_ahead_bytes = (2 + world_.Random(16)) * kCellBytes;
  limits.write_timeout_ms = 3'000;
  limits.read_timeout_ms = 1'000;
  limits.hedge_after_ms = 30;
  limits.laggard_timeout_ms = options.impatient ? 150 : 600 + static_cast<int64_t>(world_.Random(1'000));
}

void DataPath::MarkCounted() {
  const auto take = [](std::atomic<uint64_t>& counter) { return counter != 0 && counter.exchange(0) != 0; };
  if (take(counters_.dropped_members)) world_.Mark("a member was dropped");
  if (take(counters_.reconfigurations)) world_.Mark("a writer went on in a new configuration");
  if (take(counters_.read_failovers)) world_.Mark("a read failed over");
  if (take(counters_.hedged_reads)) world_.Mark("a read was hedged");
  if (take(counters_.corrupt_replies)) world_.Mark("a reader found a bad checksum");
  if (take(counters_.read_ahead_bytes)) world_.Mark("a file was read ahead");
}

}  // namespace cairn::sim::service
