#include "tests/sim/service/disaster.h"

#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/state_machine.h"

namespace cairn::sim::service {

bool Disaster::Await(const std::string& goal, const std::function<std::string()>& why_not) const {
  cluster_.SetQuiet(true);
  cluster_.RunFor(500);
  return cluster_.Await(goal, 120'000, why_not);
}

bool Disaster::AwaitPolicy() const {
  return Await("every chunk reaches its policy", [this]() -> std::string {
    const master::MetaReader& txn = cluster_.masters.core()->txn();
    for (const auto& server : cluster_.servers) {
      const ServerId id = server->id();
      if (cluster_.world.IsUp(server->node())) continue;
      for (const ChunkId chunk : master::ChunksOfServer(txn, id, {}, 100'000)) {
        // A deleted chunk stays on record until its last member has erased it or is removed.
        const auto record = master::ChunkRecordOf(txn, chunk);
        if (!record || record->state() != proto::CHUNK_DELETING)
          return ToString(id) + " is gone, and still a member";
      }
    }
    const std::string why = wholeness_.WhyNot();
    return why.empty() ? wholeness_.WhyNotAsPolicySays() : why;
  });
}

void Disaster::DestroyServers() {
  World& world = cluster_.world;
  cluster_.RunFor(10'000);  // the last passing faults end, and every server tells what the master forgot
  const auto replicas = static_cast<uint32_t>(2 + Random(kMaxReplicas - 1));
  const auto write_quorum = static_cast<uint32_t>(1 + Random(replicas));
  cluster_.replicas.least_write_quorum = std::min(write_quorum, 2U);
  cluster_.ChangePolicy([=](proto::Policy& policy) {
    policy.set_replicas(replicas);
    policy.set_write_quorum(write_quorum);
  });
  if (!AwaitPolicy()) return;
  const master::MetaReader& txn = cluster_.masters.core()->txn();
  const std::vector<ChunkId> chunks = master::AllChunks(txn, {}, 1);
  const auto record = chunks.empty() ? std::nullopt : master::ChunkRecordOf(txn, chunks.front());
  world.cases.Judge(Checked::kLastCopies, ExcuseIf(!record, Excuse::kNoSuitableChunk));
  if (!record) return;

  const int64_t victims = world.Chance(600) ? replicas - 1 : 1 + Random(replicas - 1);
  if (victims == replicas - 1) world.Mark("one copy of a chunk was left");
  for (int i = 0; i < victims; ++i) {
    world.CountFault("a server destroyed");
    // A crash without a restart: the checker excuses no lost write, as it would after lost disks.
    cluster_.servers[record->members(i) - 1]->Destroy();
    if (world.Chance(300)) cluster_.RunFor(Random(1'500));
  }
  while (world.Chance(500)) {
    cluster_.RunFor(Random(world.Chance(500) ? 300 : 12'000));
    crash_master_();
  }
  if (!AwaitPolicy()) return;
  cluster_.SetQuiet(false);
  cluster_.RunFor(3'000);
  AwaitPolicy();
}

void Disaster::FillDisks() {
  World& world = cluster_.world;
  cluster_.RunFor(10'000);
  cluster_.SetQuiet(false);
  const auto with_room = static_cast<size_t>(Random(2));
  for (size_t i = with_room; i < cluster_.servers.size(); ++i) {
    cluster_.RunFor(Random(1'500));
    world.CountFault("a disk filled for good");
    cluster_.servers[i]->disk().Fill(INT64_MAX);
  }
  cluster_.RunFor(3'000);
  // A step has up to 20 writes. Each opens its chunk again, and a hard mount tries it for 12 s.
  cluster_.SetQuiet(true);
  if (!cluster_.Await("calls end on full disks", 600'000, [] { return ""; })) return;
  Await("recovery ends on full disks", [this]() -> std::string {
    const auto open = master::OpenChunks(cluster_.masters.core()->txn(), {}, 1);
    return open.empty() ? "" : "chunk " + ToString(open.front().chunk) + " is still open";
  });
}

}  // namespace cairn::sim::service
