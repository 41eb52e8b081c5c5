#include "master/chunks/recover_op.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/cuts.h"
#include "master/state/chunks/spanning_appends.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

// Of one file at a time; the rest follows as these end.
constexpr size_t kConcurrentChunks = 32;
constexpr int64_t kRecoverRetryNanos = kNanosPerSecond;

// What a master would believe that had not been told (the simulator breaks this rule).
void TakeAsUnopened(const Recoveries::Deps& deps, ChunkId chunk) {
  const uint64_t epoch = deps.ids.NextEpoch().value();
  proto::LogCommand begin;
  begin.mutable_begin_reconfiguration()->set_chunk(chunk.value());
  begin.mutable_begin_reconfiguration()->set_epoch(epoch);
  proto::LogCommand activate;
  activate.mutable_activate_configuration()->set_chunk(chunk.value());
  activate.mutable_activate_configuration()->set_epoch(epoch);
  activate.mutable_activate_configuration()->set_never_begun(true);
  if (deps.pipeline.Apply(begin).ok()) deps.pipeline.Apply(activate);
}

}  // namespace

void Recoveries::Ensure(InodeId inode) {
  auto it = running_.find(inode);
  if (it != running_.end()) {
    deps_.scheduler.Wake(it->second);
    return;
  }
  running_[inode] = deps_.scheduler.StartOperation(std::make_unique<RecoverOp>(*this, deps_, inode));
}

void Recoveries::EnsureCut(InodeId inode) {
  cuts_.try_emplace(inode, CutSlicer::Deps{deps_.scheduler, deps_.pipeline, deps_.ids, deps_.broker, deps_.options.rules}, inode);
  Ensure(inode);
}

void Recoveries::ResumeCuts() {
  if (!deps_.options.rules.Hold(ServiceRule::kCutIsResumed)) return;
  for (const InodeId inode : FilesWithCuts(deps_.meta)) EnsureCut(inode);
}

bool Recoveries::AdvanceCut(InodeId inode, OperationId operation) {
  if (!Cutting(inode)) return true;
  if (!cuts_.at(inode).Advance(operation, deps_.time.now())) return false;
  cuts_.erase(inode);
  deps_.scheduler.WakeInode(inode);
  return true;
}

std::vector<InodeId> Recoveries::Inodes() const {
  std::vector<InodeId> inodes;
  inodes.reserve(running_.size());
  for (const auto& [inode, operation] : running_) inodes.push_back(inode);
  return inodes;
}

const RecoverOp* Recoveries::Running(InodeId inode) const {
  const auto found = running_.find(inode);
  return found == running_.end() ? nullptr : deps_.scheduler.FindOperation<RecoverOp>(found->second);
}

std::optional<uint64_t> Recoveries::EndWithoutRoom(InodeId inode) {
  const RecoverOp* op = Running(inode);
  if (op == nullptr || op->chunks().empty() || Cutting(inode)) return std::nullopt;
  const auto file = InodeRecordOf(deps_.meta, inode);
  uint64_t end = 0;
  for (ChunkId chunk : op->chunks()) {
    const ReconfigureOp* procedure = deps_.reconfigurations.Running(chunk);
    const auto length = procedure == nullptr ? std::nullopt : procedure->length_without_room();
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    if (!length || !file || !record || record->state() == proto::CHUNK_DELETING) return std::nullopt;
    if (*length != 0) end = std::max(end, record->index() * file->chunk_bytes() + *length);
  }
  return SizeProvenBy(deps_.meta, inode, file->chunk_bytes(), end);
}

Progress RecoverOp::Step() {
  if (!locked_) {
    if (deps_.scheduler.inodes().LockedByOther(inode_, id)) {
      owner_.AdvanceCut(inode_, id);
      deps_.scheduler.inodes().Wait(inode_, id);
      return Progress::kWaiting;
    }
    deps_.scheduler.inodes().Lock(inode_, id);
    locked_ = true;
    started_ns_ = deps_.time.now();
  }
  if (!owner_.AdvanceCut(inode_, id)) return Progress::kWaiting;
  const auto lease = WriteLeaseOf(deps_.meta, inode_);
  std::vector<ChunkId> open;
  if (!lease || lease->vanished) open = OpenChunksOf(deps_.meta, inode_, 2 * kConcurrentChunks);
  if (!deps_.options.rules.Hold(ServiceRule::kOpenedIsRecovered)) {
    for (ChunkId chunk : std::exchange(open, {})) TakeAsUnopened(deps_, chunk);
  }
  for (ChunkId chunk : open) {
    if (running_.size() >= kConcurrentChunks) break;
    if (running_.contains(chunk)) continue;
    auto done = [&deps = deps_, me = id, chunk](const Status& status) {
      auto* op = deps.scheduler.FindOperation<RecoverOp>(me);
      if (op == nullptr) return;
      op->running_.erase(chunk);
      if (!status.ok()) {
        CAIRN_LOG(Warning, "recovery of chunk {}: {}", ToString(chunk), status.ToString());
        deps.scheduler.WakeAt(deps.time.now() + kRecoverRetryNanos, me);
        return;
      }
      deps.scheduler.Wake(me);
    };
    running_.insert(chunk);
    if (ReconfigureOp* other = deps_.reconfigurations.Running(chunk)) {
      // One for the writer that is gone meanwhile: when it ends, look again.
      other->AddListener(done);
      continue;
    }
    ReconfigureRequest request;
    request.chunk = chunk;
    request.purpose = replication::ReconfigurePurpose::kVanishedWriter;
    request.reason = "recovery of a vanished writer";
    deps_.reconfigurations.Start(std::move(request), done);
  }
  if (!open.empty() || !running_.empty()) return Progress::kWaiting;
  if (lease && lease->vanished) {
    proto::LogCommand command;
    command.mutable_end_write_lease()->set_inode(inode_.value());
    command.mutable_end_write_lease()->set_lease(lease->lease.value());
    deps_.pipeline.Apply(command);
  }
  // Read leases that were granted while there was no room rest on a size that was not final.
  if (!lease || lease->vanished) deps_.broker.SendRecalls(deps_.leases.RecallOthers(inode_, SessionId{}, LeaseMode::kNone, false, deps_.time.now()));
  owner_.OnFinished(inode_);
  deps_.scheduler.inodes().Unlock(inode_, id);
  deps_.scheduler.WakeInode(inode_);
  return Progress::kFinished;
}

std::string RecoverOp::WaitReason() const {
  std::string reason = "inode " + ToString(inode_) + " is being recovered from a writer that vanished";
  for (ChunkId chunk : running_) {
    if (const ReconfigureOp* op = deps_.reconfigurations.Running(chunk))
      return reason + "; " + op->WaitReason();
  }
  return reason;
}

}  // namespace cairn::master
