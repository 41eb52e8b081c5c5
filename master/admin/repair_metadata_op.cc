#include "master/admin/repair_metadata_op.h"

#include <memory>

#include "common/log.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {
void SetOutcome(const proto::Reply& reply, proto::FsckOutcome done, proto::FsckProblem* problem) {
  const auto code = static_cast<StatusCode>(reply.status().code());
  problem->set_outcome(code == StatusCode::kOk         ? done
                       : code == StatusCode::kNotFound ? proto::FSCK_GONE
                                                       : proto::FSCK_NOT_REPAIRABLE);
  problem->set_repair(reply.status().message());
}

bool RepairMetadataOp::Unimpeded(const PlannedRepair& repair, const Effects& effects) {
  if (deps_.sessions.InGrace(deps_.time.now())) {
    deps_.scheduler.WaitForGrace(id);
    return false;
  }
  const ChunkId chunk(repair.problem.chunk());
  if (chunk && (deps_.reconfigurations.Running(chunk) != nullptr || deps_.deletes.Concerns(chunk))) {
    deps_.scheduler.WakeAt(deps_.time.now() + kBusyNanos, id);
    return false;
  }
  std::vector<InodeId> touched = effects.inodes;
  touched.insert(touched.end(), effects.directories.begin(), effects.directories.end());
  bool free = true;
  for (InodeId inode : touched) {
    if (deps_.scheduler.inodes().LockedByOther(inode, id)) {
      deps_.scheduler.inodes().Wait(inode, id);
      free = false;
    } else if (!deps_.broker.OthersAtMost(inode, SessionId{}, LeaseMode::kNone, false, id)) {
      free = false;
    }
  }
  return free;
}

void RepairMetadataOp::Apply(PlannedRepair& repair, proto::LogCommand command) {
  command.set_new_inode(deps_.ids.NextInode().value());
  const ApplyResult result = deps_.pipeline.Apply(command);
  SetOutcome(result.reply, proto::FSCK_REPAIRED, &repair.problem);
  for (InodeId inode : result.effects.inodes) deps_.scheduler.WakeInode(inode);
  for (InodeId inode : result.effects.directories) deps_.scheduler.WakeInode(inode);
  if (!result.ok()) return;
  const proto::FsckProblem& problem = repair.problem;
  const std::string text = problem.kind() + " " + (problem.path().empty() ? "inode " + std::to_string(problem.inode()) : problem.path()) +
                           ": " + problem.detail() + "; repaired: " + problem.repair();
  CAIRN_LOG(Warning, "by order of {}: {}", by_, text);
  deps_.events.Add(Severity::kWarning, "metadata.repaired", text,
                   {.chunk = ChunkId(problem.chunk()), .inode = InodeId(problem.inode()), .by = by_});
}

Progress RepairMetadataOp::Step() {
  if (next_ < repairs_.size()) {
    PlannedRepair& repair = repairs_[next_];
    proto::LogCommand command;
    *command.mutable_repair_metadata() = repair.command;
    command.mutable_repair_metadata()->set_operator_(by_);
    command.set_new_epoch(deps_.ids.NextEpoch().value());
    const ApplyResult preview = deps_.pipeline.Preview(command);
    if (preview.ok()) {
      if (!Unimpeded(repair, preview.effects)) return Progress::kWaiting;
      Apply(repair, std::move(command));
    } else {
      SetOutcome(preview.reply, proto::FSCK_REPAIRED, &repair.problem);
    }
  }
  if (++next_ < repairs_.size()) {
    deps_.scheduler.Wake(id);  // one repair is a step
    return Progress::kWaiting;
  }
  std::vector<proto::FsckProblem> problems;
  problems.reserve(repairs_.size());
  for (PlannedRepair& repair : repairs_) problems.push_back(std::move(repair.problem));
  // Who is told that it was repaired finds it so after a power cut.
  deps_.pipeline.WhenDurable(deps_.pipeline.log_index(), [done = done_, problems = std::move(problems)] { done(problems); });
  return Progress::kFinished;
}

void MetadataRepairer::Start(std::vector<PlannedRepair> repairs, std::string by, Done done) {
  deps_.scheduler.StartOperation(
      std::make_unique<RepairMetadataOp>(deps_, std::move(repairs), std::move(by), std::move(done)));
}

}  // namespace cairn::master
