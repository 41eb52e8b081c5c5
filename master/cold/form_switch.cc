#include "master/cold/form_switch.h"

#include "master/chunks/altered_chunks.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/reconfigurations.h"
#include "master/log/commit_pipeline.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunks/cold.h"

namespace cairn::master {

Status FormSwitch::CheckUndisputed(ChunkId chunk, const proto::ChunkRecord& record) const {
  if (record.state() == proto::CHUNK_SEALED && record.pending_epoch() == 0 &&
      !deps_.sessions.InGrace(deps_.time.now()) && !deps_.reconfigurations.AtWork(chunk) &&
      !deps_.deletes.Concerns(chunk) && !deps_.forgotten.AboutForm(chunk) &&
      deps_.forgotten.NotAsked(record, /*also_down=*/false).empty())
    return Status::Ok();
  return {StatusCode::kConflict, "chunk " + ToString(chunk) + " is being written, deleted or recovered"};
}

Status FormSwitch::Switch(const proto::ChangeFormCmd& change, const std::string& outcome) {
  const ChunkId chunk(change.chunk());
  const proto::ChunkRecord before =
      ChunkRecordOf(deps_.pipeline.reader(), chunk).value_or(proto::ChunkRecord());
  CAIRN_RETURN_IF_ERROR(CheckUndisputed(chunk, before));
  CAIRN_RETURN_IF_ERROR(LogFormChange(deps_.pipeline, change));
  deps_.history.Add(chunk, deps_.time.wall(), outcome);
  deps_.audit.ForgetChunk(chunk);
  for (const uint32_t member : before.members())
    deps_.audit.Discard(StoredIdAt(chunk, before, ServerId(member)), ServerId(member));
  // A writer would take the new replicas beyond a stripe that a loss of power could bring back.
  if (deps_.options.rules.Hold(ServiceRule::kSwitchIsDurable))
    deps_.reconfigurations.HoldWriters(InodeId(before.inode()), deps_.pipeline.log_index());
  return Status::Ok();
}

void FormSwitch::End(ChunkId chunk, Copies made, std::function<void()> done) {
  auto end = [this, chunk, made = std::move(made), done = std::move(done)] {
    running_.erase(running_.find(chunk));
    const proto::ChunkRecord record =
        ChunkRecordOf(deps_.pipeline.reader(), chunk).value_or(proto::ChunkRecord());
    for (const uint32_t member : record.members()) deps_.audit.Ask(chunk, ServerId(member));
    for (const auto& [stored, server] : made) {
      if (!IsRecordedCopy(record, server, stored)) deps_.audit.Discard(stored, server);
    }
    done();
  };
  if (!deps_.options.rules.Hold(ServiceRule::kSwitchIsDurable)) return end();
  deps_.pipeline.WhenDurable(deps_.pipeline.log_index(), std::move(end));
}

bool FormSwitch::HasLeftovers(ChunkId chunk, const proto::ChunkRecord& before) const {
  return std::ranges::any_of(before.members(), [&](uint32_t member) {
    return deps_.audit.AwaitsErasure(StoredIdAt(chunk, before, ServerId(member)), ServerId(member));
  });
}

void FormSwitch::OnAdopted(ChunkId chunk, const proto::ChunkRecord& before) {
  Begin(chunk);
  deps_.history.Add(chunk, deps_.time.wall(), "a conversion after the restored backup was adopted");
  deps_.audit.ForgetChunk(chunk);
  for (const uint32_t member : before.members())
    deps_.audit.LookForSurplus(StoredIdAt(chunk, before, ServerId(member)), ServerId(member));
  End(chunk, {}, [] {});
}

}  // namespace cairn::master
