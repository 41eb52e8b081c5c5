#include "tests/sim/service/server_node.h"

#include <array>
#include <utility>

#include "chunkserver/server.h"
#include "common/check.h"

namespace cairn::sim::service {

ServerNode::ServerNode(Kernel* kernel, Timeline* timeline, ReplicaWatch* watch, CopyDisks* copies,
                       NodeId node, std::vector<std::string> masters, chunkserver::ServerRules rules)
    : kernel_(*kernel),
      timeline_(*timeline),
      watch_(*watch),
      copies_(*copies),
      node_(node),
      masters_(std::move(masters)),
      rules_(rules) {
  disks_.push_back(std::make_unique<ModelStore>(kernel, watch));
}

void ServerNode::Boot() {
  if (!destroyed_ && !kernel_.world().IsUp(node_)) kernel_.Boot(node_, [this] { Run(); });
}

// Times are scaled down like the master's, and threads are fewer.
void ServerNode::Run() {
  World& world = kernel_.world();
  const chunkserver::ServerOptions options{
      .listen = {HostOfNode(node_), kPort},
      .io_threads = 1 + world.Random(2),
      .peer_lanes = static_cast<unsigned>(node_ % 3),
      .lanes_at_any_rate = true,
      .read_threads = 2,
      .local_reads = false,
      .commands = {.flush_threads = 2,
                   .syncs = 2,
                   .run_copy = std::bind_front(&CopyDisks::Run, &copies_, node_)},
      .copier = {.request_timeout_ms = 1'500},
      .scrubber = {.first_pass_after_ms = 15'000, .pass_interval_ms = 30'000},
      .control = {.masters = masters_,
                  .host_id = NodeName(host_),
                  .version = "simulated",
                  .backoff_max_ms = 300,
                  .silence_ms = 2'500,
                  .rules = rules_},
      .reclaim = {.defragment_bytes_per_second = 0},
      .monitor = {.hung_after_ms = 0}};
  disk().Reopen();
  std::vector<chunkserver::Disk> disks(1);
  disks[0].path = kDiskDirectory;
  if (disk().identity().server != id()) disks[0].former_server = disk().identity().server;
  disks[0].store.reset(&disk());  // never deleted, since the process ends only by being killed
  const auto refused = [&](const Status& why) { world.Fail(NodeName(node_) + " exits: " + why.ToString()); };
  const auto server = chunkserver::ChunkServer::Start(options, std::move(disks), refused);
  CAIRN_CHECK(server.ok(), server.status().ToString());
  kernel_.threads().Wait(this);
}

uint64_t ServerNode::WitnessedLogIndex() const {
  std::array<uint64_t, 3> mark{};  // version, run, log index
  kernel_.File(node_, std::string(kDiskDirectory) + "/index/HISTORY")
      .synced.copy(reinterpret_cast<char*>(mark.data()), sizeof(mark));
  return mark.back();
}

void ServerNode::LosePower() {
  kernel_.CutPower(node_);
  disk().LosePower();
  timeline_.OnServerForgot();
}

void ServerNode::LoseDisk() {
  LosePower();
  kernel_.WipeDisk(node_);
  copies_.Wipe(node_);
  const chunkserver::DiskIdentity before = disk().identity();
  CAIRN_CHECK(disks_.emplace_back(std::make_unique<ModelStore>(&kernel_, &watch_))
                  ->SetIdentity(before.cluster, before.server_uuid, before.server)
                  .ok());
}

void ServerNode::TakeDiskOf(ServerNode& former) {
  former.Crash();
  disks_.back().swap(former.disks_.back());
  const chunkserver::DiskIdentity& moved = disk().identity();
  CAIRN_CHECK(former.disk().SetIdentity(moved.cluster, moved.server_uuid, moved.server).ok());
}

void ServerNode::Destroy() {
  kernel_.CutPower(node_);
  destroyed_ = true;
}

}  // namespace cairn::sim::service
