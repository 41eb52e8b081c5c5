#include "tests/sim/service/restorer.h"

#include "common/check.h"
#include "master/restore.h"
#include "master/state/chunk_queries.h"

namespace cairn::sim::service {

void Restorer::BackUp() {
  if (!cluster_.masters.up()) return;
  cluster_.world.Trace("the metadata is backed up");
  if (cluster_.single) cluster_.single->SyncDisk();  // as a real backup does
  backup_ = ForgetfulStore::CopyOf(cluster_.masters.core()->store());
  if (first_backup_index_ == 0) first_backup_index_ = master::AppliedIndex(*backup_->Latest());
}

bool Restorer::TakeCopy() {
  const size_t count = cluster_.servers.size();
  for (size_t left = count, at = cluster_.world.Random(count); left > 0; --left, ++at) {
    std::unique_ptr<master::MetaStore> copy =
        cluster_.copy_disks.Newest(cluster_.servers[at % count]->node());
    if (copy == nullptr || master::AppliedIndex(*copy->Latest()) < first_backup_index_) continue;
    cluster_.world.Mark("the metadata was restored from a copy on a data disk");
    backup_ = std::move(copy);
    return true;
  }
  return false;
}

void Restorer::Restore() {
  World& world = cluster_.world;
  world.CountFault("the metadata restored from a backup");
  world.Trace("the metadata is restored");
  cluster_.timeline.restored = true;
  for (const auto& server : cluster_.servers) {
    if (!world.IsUp(server->node())) continue;
    server->Crash();
    world.At(world.now() + world.Between(50, 500), [&server] { server->Boot(); });
  }
  CAIRN_CHECK(master::MoveIdsAhead(backup_.get()).ok());
  cluster_.kernel.network().ProcessGone(cluster_.masters.node());
  cluster_.masters.Restore(backup_.get());
}

void Restorer::AcceptLosses() {
  World& site = cluster_.world;
  // A server that will return, or that only hangs, may hold the last copy, and needs a moment to say so.
  for (const auto& server : cluster_.servers) {
    const master::ServerInfo* seen =
        cluster_.masters.up() ? cluster_.masters.core()->servers().Find(server->id()) : nullptr;
    const bool silent = seen != nullptr && !seen->up && seen->mode != proto::SERVER_REMOVED;
    if (!server->destroyed() && (silent || !site.IsUp(server->node()))) accept_from_ms_ = site.now() + 5'000;
  }
  if (!backup_ || site.now() < accept_from_ms_) return;
  cluster_.masters.Post([this](master::TestMaster& core) {
    const ChunkId first_new(master::ReservedIds(*backup_->Latest()).chunks_below());
    for (const ChunkId chunk : master::AllChunks(core.txn(), {}, SIZE_MAX)) {
      if (chunk >= first_new) continue;
      const auto record = master::ChunkRecordOf(core.txn(), chunk);
      if (!record || !core.parts().losses.LossOf(chunk, *record)) continue;
      proto::AcceptLossRequest request;
      request.set_chunk(chunk.value());
      request.set_reason("restored");
      request.set_operator_("simulated");
      request.set_only_if_lost(true);
      core.parts().loss_admin.AnswerAcceptLoss(
          request, [&world = cluster_.world](const proto::AcceptLossResponse& response) {
            world.Trace("the operator accepts a loss: " + response.ShortDebugString());
            if (response.status().code() == 0) world.Mark("a loss was accepted after a restore");
          });
    }
  });
}

}  // namespace cairn::sim::service
