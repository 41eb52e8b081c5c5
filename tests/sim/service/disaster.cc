#include "tests/sim/service/disaster.h"

#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/state_machine.h"

namespace cairn::sim::service {

void Disaster::SetPolicy(uint32_t replicas, uint32_t write_quorum) const {
  stage_.master->Post([replicas, write_quorum](master::TestMaster& core) {
    proto::LogCommand command;
    command.mutable_credentials()->set_groups_known(true);
    command.mutable_set_policy()->set_inode(kRootInode.value());
    proto::Policy* policy = command.mutable_set_policy()->mutable_policy();
    *policy = *master::EffectivePolicy(core.txn(), kRootInode);
    policy->set_replicas(replicas);
    policy->set_write_quorum(write_quorum);
    core.Apply(command);
  });
}

void Disaster::SetQuiet(bool quiet) const {
  for (const auto& client : *stage_.clients) client->set_quiet(quiet);
}

bool Disaster::Await(const std::string& goal, const std::function<std::string()>& why_not) const {
  constexpr int64_t kPatienceMs = 120'000;
  World& world = *stage_.world;
  const int64_t until = world.now() + kPatienceMs;
  SetQuiet(true);
  while (world.failure().empty()) {
    stage_.run(500);
    std::string why = stage_.master->up() ? why_not() : "the master is down";
    for (const auto& client : *stage_.clients) {
      if (!client->GiveEverythingBack()) why = "a client still has leases or operations";
    }
    if (why.empty()) return true;
    if (world.now() >= until) world.Fail(std::string("liveness: ").append(goal).append(": ").append(why));
  }
  return false;
}

bool Disaster::AwaitPolicy() const {
  return Await("every chunk reaches its policy", [this]() -> std::string {
    const master::MetaReader& txn = stage_.master->core()->txn();
    for (const auto& server : *stage_.servers) {
      const ServerId id = server->server().id();
      if (!stage_.world->IsUp(server->node()) && !master::ChunksOfServer(txn, id, {}, 1).empty()) {
        return ToString(id) + " is gone, and still a member";
      }
    }
    const std::string why = stage_.wholeness->WhyNot();
    return why.empty() ? stage_.wholeness->WhyNotAsPolicySays() : why;
  });
}

void Disaster::DestroyServers() {
  World& world = *stage_.world;
  stage_.run(10'000);  // the last passing faults end, and every server tells what the master forgot
  const auto replicas = static_cast<uint32_t>(2 + Random(kMaxReplicas - 1));
  SetPolicy(replicas, static_cast<uint32_t>(1 + Random(replicas)));
  if (!AwaitPolicy()) return;
  const master::MetaReader& txn = stage_.master->core()->txn();
  const std::vector<ChunkId> chunks = master::AllChunks(txn, {}, 1);
  const auto record = chunks.empty() ? std::nullopt : master::ChunkRecordOf(txn, chunks.front());
  if (!record) return;

  const int64_t victims = world.Chance(600) ? replicas - 1 : 1 + Random(replicas - 1);
  if (victims == replicas - 1) world.Mark("one copy of a chunk was left");
  for (int i = 0; i < victims; ++i) {
    world.CountFault("a server destroyed");
    // A crash without a restart: the checker excuses no lost write, as it would after lost disks.
    (*stage_.servers)[record->members(i) - 1]->Crash();
    if (world.Chance(300)) stage_.run(Random(1'500));
  }
  while (world.Chance(500)) {
    stage_.run(Random(world.Chance(500) ? 300 : 12'000));
    stage_.crash_master();
  }
  if (!AwaitPolicy()) return;
  SetQuiet(false);
  stage_.run(3'000);
  AwaitPolicy();
}

void Disaster::FillDisks() {
  World& world = *stage_.world;
  stage_.run(10'000);
  SetQuiet(false);
  const auto with_room = static_cast<size_t>(Random(2));
  for (size_t i = with_room; i < stage_.servers->size(); ++i) {
    stage_.run(Random(1'500));
    world.CountFault("a disk filled for good");
    (*stage_.servers)[i]->server().FillDisk(INT64_MAX);
  }
  stage_.run(3'000);
  const bool recovered = Await("recovery ends on full disks", [this]() -> std::string {
    const auto open = master::OpenChunks(stage_.master->core()->txn(), {}, 1);
    return open.empty() ? "" : "chunk " + ToString(open.front().chunk) + " is still open";
  });
  if (!recovered) return;
  for (const char* name : {"a", "b", "c", "d"}) {
    stage_.clients->front()->Unlink(name, [&world](const Status& status) {
      if (status.ok() || status.code() == StatusCode::kNotFound) return;
      world.Fail("liveness: a file on full disks cannot be deleted: " + status.ToString());
    });
  }
  Await("deleted files give their space back", [this]() -> std::string {
    return master::AllChunks(stage_.master->core()->txn(), {}, 1).empty() ? "" : "a chunk is left";
  });
}

}  // namespace cairn::sim::service
