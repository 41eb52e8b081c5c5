#include "master/snapshots/clone_op.h"

#include <utility>
#include <vector>

#include "master/chunks/reconfigurations.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/log/space_guard.h"
#include "master/quota/credit_table.h"
#include "master/requests/read_only_rules.h"
#include "master/runtime/conversions.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/volume_gate.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/clones.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_records.h"

namespace cairn::master {
namespace {

constexpr uint32_t kCloneSliceSlots = 128;
constexpr int kMaxCloneCreditRecalls = 16;  // busy writers take new credit each time

}  // namespace

Progress CloneFileOp::Step() {
  const Progress progress = SnapshotOp::Step();
  if (progress == Progress::kFinished) ReleaseFiles();
  return progress;
}

Progress CloneFileOp::Run() {
  if (!deps_.gate.Admit(source_, LeaseMode::kNone, id) || !deps_.gate.Admit(target_, LeaseMode::kNone, id)) {
    ReleaseFiles();  // a restore may change either
    return Progress::kWaiting;
  }
  Status failure = CheckRequest();
  if (failure.code() == StatusCode::kNeedGroups) {  // Fail would refuse the repeat that brings them
    proto::Reply reply;
    *reply.mutable_status() = ToProto(failure);
    return Reply(std::move(reply));
  }
  if (failure.ok() && TakeFiles(&failure) && FitsQuota(&failure) && SourceIsDecided(&failure))
    return ShareSlice();
  return failure.ok() ? Progress::kWaiting : Fail(failure);
}

Status CloneFileOp::CheckRequest() const {
  CAIRN_RETURN_IF_ERROR(Access().Check(source_.value(), Need::kReadData));
  CAIRN_RETURN_IF_ERROR(Access().Check(target_.value(), Need::kWriteData));
  CAIRN_RETURN_IF_ERROR(CheckInodeWritable(deps_.meta, target_.value()));
  CAIRN_RETURN_IF_ERROR(CheckClone(deps_.meta, source_, target_, request_.credentials()));
  return deps_.space.MutationsAllowed();
}

bool CloneFileOp::TakeFiles(Status* failure) {
  if (deps_.sessions.InGrace(deps_.time.now())) {
    deps_.scheduler.WaitForGrace(id);
    return false;
  }
  if (!waits_.Available(source_, failure) || !waits_.Available(target_, failure)) return false;
  const bool source_idle = clone_deps_.broker.OthersAtMost(source_, SessionId{}, LeaseMode::kRead, false, id);
  if (clone_deps_.broker.OthersAtMost(target_, SessionId{}, LeaseMode::kNone, false, id) && source_idle)
    return true;
  // Waiting at both keeps the one that is free from being leased again.
  for (const InodeId file : {source_, target_}) deps_.scheduler.inodes().Wait(file, id);
  return false;
}

bool CloneFileOp::FitsQuota(Status* failure) {
  CreditTable& credits = clone_deps_.quota.credits;
  if (!credits.any_quota()) return true;
  const uint64_t wanted = InodeRecordOf(ShownReader(deps_.meta), source_)->allocated_bytes();
  const uint64_t charged = InodeRecordOf(deps_.meta, target_)->allocated_bytes();
  if (wanted <= charged) return true;
  const std::vector<InodeId> quotas = QuotasOfInode(deps_.meta, target_);
  if (credits.Uncertain(quotas)) {
    WakeAfter(kBusyNanos);
    return false;
  }
  const CreditTable::Room room = credits.RoomIn(quotas);
  if (room.bytes >= wanted - charged) return true;
  if (!writers_.Done()) return false;
  const uint64_t unused = LoadQuota(deps_.meta, room.quota).value_or(QuotaRecord()).left().bytes;
  if (unused < wanted - charged || ++credit_recalls_ > kMaxCloneCreditRecalls) {
    *failure = credits.Refuse(room.quota);
    return false;
  }
  if (writers_.incomplete()) writers_.WriteOff(room.quota);
  writers_.Add(credits.WrittenBelow(room.quota));
  deps_.scheduler.Wake(id);
  return false;
}

// Writes that the log has lost would change the clone too when they come to light.
bool CloneFileOp::SourceIsDecided(Status* failure) {
  if (clone_deps_.forgotten.Settled()) return true;
  std::vector<ChunkId> chunks;
  for (const ChunkAt& at : ChunksOfInode(ShownReader(deps_.meta), source_, next_index_, kCloneSliceSlots))
    chunks.push_back(at.chunk);
  return waits_.Decided(source_, clone_deps_.forgotten.AboutSharing(chunks), failure);
}

Progress CloneFileOp::ShareSlice() {
  proto::LogCommand command;
  *command.mutable_credentials() = request_.credentials();
  command.set_new_epoch(clone_deps_.ids.NextEpoch().value());
  proto::CloneSlotsCmd* slice = command.mutable_clone_slots();
  slice->set_source(source_.value());
  slice->set_target(target_.value());
  slice->set_first(next_index_);
  slice->set_count(kCloneSliceSlots);
  const ApplyResult result = deps_.pipeline.Apply(command);
  if (!result.ok()) return Fail(FromProto(result.reply.status()));
  if (waits_.AwaitsCut(target_)) return Progress::kWaiting;
  const proto::Attr& target = result.reply.entry().attr();
  if (target.size() == InodeRecordOf(ShownReader(deps_.meta), source_)->size()) {
    // No client can replay the clone, so nobody may write to the target before it is durable.
    ReleaseFiles();
    clone_deps_.reconfigurations.HoldWriters(target_, deps_.pipeline.log_index());
    return AnswerWhenDurable();
  }
  next_index_ = target.size() / target.chunk_bytes();
  if (!std::exchange(locked_, true)) {
    for (const InodeId file : {source_, target_}) deps_.scheduler.inodes().Lock(file, id);
  }
  for (const InodeId file : {source_, target_}) clone_deps_.broker.OnWorkAdvancing(file, session);
  WakeAfter(kNanosPerMilli);
  return Progress::kWaiting;
}

void CloneFileOp::ReleaseFiles() {
  next_index_ = 0;
  if (!std::exchange(locked_, false)) return;
  for (const InodeId file : {source_, target_}) {
    deps_.scheduler.inodes().Unlock(file, id);
    deps_.scheduler.inodes().EndProgress(file);
    deps_.scheduler.WakeInode(file);
  }
}

}  // namespace cairn::master
