#include "chunkserver/store/checkpointer.h"

#include "common/log.h"

namespace cairn::chunkserver {

void Checkpointer::StartThread() {
  thread_ = std::thread([this] { RunCheckpoints(); });
}

void Checkpointer::StopThread() {
  writer_.checkpoint_requests().Close();
  if (thread_.joinable()) thread_.join();
}

void Checkpointer::RunCheckpoints() {
  while (writer_.checkpoint_requests().Await()) {
    if (const Status done = Checkpoint(); !done.ok()) {
      CAIRN_LOG(Warning, "{}: no checkpoint: {}", options_.directory, done.ToString());
    }
  }
}

Status Checkpointer::Checkpoint() {
  const CheckpointGuard one(*this);
  return CheckpointLocked();
}

Status Checkpointer::CheckpointLocked() {
  uint64_t needed = 0;
  {
    const WriteGuard lock(writer_);
    if (directory_.health().failed()) return directory_.health().failure();
    if (log_->end() == index_->checkpoint() && index_->memory_bytes() == 0) return Status::Ok();
    needed = writer_.CheckpointNeeds();
  }
  CAIRN_RETURN_IF_ERROR(CheckRoomForCheckpoint(needed));
  CAIRN_RETURN_IF_ERROR(log_->Sync(SyncPoint::kBeforeIndex));  // most of it without holding up changes
  {
    const WriteGuard lock(writer_);
    CAIRN_RETURN_IF_ERROR(writer_.FreezeIndex());
  }
  if (Status done = index_->FinishCheckpoint(); !done.ok()) return directory_.IndexError(done);
  return Status::Ok();
}

// RocksDB does not survive a full disk well: rather keep the index in memory a while longer.
Status Checkpointer::CheckRoomForCheckpoint(uint64_t needed) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t free_bytes, space_.FreeFor(needed, "reclaiming space", index_));
  if (free_bytes >= needed) return Status::Ok();
  return {StatusCode::kNoSpace,
          options_.directory + " has " + std::to_string(free_bytes) +
              " bytes free, but writing the index takes " + std::to_string(needed) +
              ": make room on this file system (somebody else uses it, too), or add space"};
}

}  // namespace cairn::chunkserver
