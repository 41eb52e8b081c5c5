#include "master/core/recover_op.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/core/core.h"
#include "master/core/reconfigure_op.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

// Of one file at a time; the rest follows as these end.
constexpr size_t kConcurrentChunks = 32;
constexpr int64_t kRecoverRetryNanos = kNanosPerSecond;

// What a master would believe that had not been told (the simulator breaks this rule).
void TakeAsUnopened(Core& core, ChunkId chunk) {
  const uint64_t epoch = core.ids().NextEpoch().value();
  proto::LogCommand begin;
  begin.mutable_begin_reconfiguration()->set_chunk(chunk.value());
  begin.mutable_begin_reconfiguration()->set_epoch(epoch);
  proto::LogCommand activate;
  activate.mutable_activate_configuration()->set_chunk(chunk.value());
  activate.mutable_activate_configuration()->set_epoch(epoch);
  activate.mutable_activate_configuration()->set_never_begun(true);
  if (core.Apply(begin).ok()) core.Apply(activate);
}

}  // namespace

void RecoverOp::Ensure(Core& core, InodeId inode) {
  auto it = core.running().recoveries.find(inode);
  if (it != core.running().recoveries.end()) {
    core.Wake(it->second);
    return;
  }
  core.running().recoveries[inode] = core.StartOperation(std::make_unique<RecoverOp>(inode));
}

std::optional<uint64_t> RecoverOp::EndWithoutRoom(Core& core, InodeId inode) {
  const auto found = core.running().recoveries.find(inode);
  const auto* op = found == core.running().recoveries.end() ? nullptr : core.FindOperation<RecoverOp>(found->second);
  if (op == nullptr || op->running_.empty()) return std::nullopt;
  const auto file = InodeRecordOf(core.txn(), inode);
  uint64_t end = 0;
  for (ChunkId chunk : op->running_) {
    const ReconfigureOp* procedure = ReconfigureOp::Running(core, chunk);
    const auto length = procedure == nullptr ? std::nullopt : procedure->length_without_room();
    const auto record = ChunkRecordOf(core.txn(), chunk);
    if (!length || !file || !record || record->state() == proto::CHUNK_DELETING) return std::nullopt;
    if (*length != 0) end = std::max(end, record->index() * file->chunk_bytes() + *length);
  }
  return end;
}

Progress RecoverOp::Step(Core& core) {
  core_ = &core;
  if (!locked_) {
    if (core.inodes().LockedByOther(inode_, id)) {
      core.inodes().Wait(inode_, id);
      return Progress::kWaiting;
    }
    core.inodes().Lock(inode_, id);
    locked_ = true;
    started_ns_ = core.now();
  }
  const auto lease = WriteLeaseOf(core.txn(), inode_);
  std::vector<ChunkId> open;
  if (!lease || lease->vanished) open = OpenChunksOf(core.txn(), inode_);
  if (!core.options().rules.Hold(ServiceRule::kOpenedIsRecovered)) {
    for (ChunkId chunk : std::exchange(open, {})) TakeAsUnopened(core, chunk);
  }
  for (ChunkId chunk : open) {
    if (running_.size() >= kConcurrentChunks) break;
    if (running_.contains(chunk)) continue;
    auto done = [&core, me = id, chunk](const Status& status) {
      auto* op = core.FindOperation<RecoverOp>(me);
      if (op == nullptr) return;
      op->running_.erase(chunk);
      if (!status.ok()) {
        CAIRN_LOG(Warning, "recovery of chunk {}: {}", ToString(chunk), status.ToString());
        core.timers().At(core.now() + kRecoverRetryNanos, [&core, me] { core.Wake(me); });
        return;
      }
      core.Wake(me);
    };
    running_.insert(chunk);
    if (ReconfigureOp* other = ReconfigureOp::Running(core, chunk)) {
      // One for the writer that is gone meanwhile: when it ends, look again.
      other->AddListener(done);
      continue;
    }
    ReconfigureRequest request;
    request.chunk = chunk;
    request.purpose = replication::ReconfigurePurpose::kVanishedWriter;
    request.reason = "recovery of a vanished writer";
    ReconfigureOp::Start(core, std::move(request), done);
  }
  if (!open.empty() || !running_.empty()) return Progress::kWaiting;
  if (lease && lease->vanished) {
    proto::LogCommand command;
    command.mutable_end_write_lease()->set_inode(inode_.value());
    command.mutable_end_write_lease()->set_lease(lease->lease.value());
    core.Apply(command);
  }
  // Read leases that were granted while there was no room rest on a size that was not final.
  if (!lease || lease->vanished) core.SendRecalls(core.leases().RecallOthers(inode_, SessionId{}, LeaseMode::kNone, false, core.now()));
  core.running().recoveries.erase(inode_);
  core.inodes().Unlock(inode_, id);
  core.WakeInode(inode_);
  return Progress::kFinished;
}

std::string RecoverOp::WaitReason() const {
  std::string reason = "inode " + ToString(inode_) + " is being recovered from a writer that vanished";
  if (core_ == nullptr) return reason;
  for (ChunkId chunk : running_) {
    if (const ReconfigureOp* op = ReconfigureOp::Running(*core_, chunk))
      return reason + "; " + op->WaitReason();
  }
  return reason;
}

}  // namespace cairn::master
