#include "client/write/loss_detector.h"

#include <fmt/format.h>

#include "common/log.h"

namespace cairn::client {

void LossDetector::OnWriterEnds(const ChunkState& chunk) {
  if (writes_ == nullptr || chunk.writer == nullptr || told_attachment_ == lease_.attachment()) return;
  const replication::ChunkWriter& writer = *chunk.writer;
  if (!writer.never_begun() && writer.durable_seq() < writer.done_seq())
    writes_->Note(inode_, chunk.place, {writer.config().epoch, writer.done_seq()});
}

// The size may have been lost with an earlier lease, and the layout ends at the size.
Result<size_t> LossDetector::LossesBeyondTheEnd() {
  constexpr uint32_t kChunksAsked = 512;
  const uint64_t end = (shape_.size() + shape_.chunk_bytes() - 1) / shape_.chunk_bytes();
  const uint64_t attachment = lease_.attachment();
  size_t lost = 0;
  if (asked_attachment_ == attachment || !writes_->Reaches(inode_, end)) return lost;
  const auto places = monitor_.Unlocked([&] { return master_.ExistingChunks(inode_, end, kChunksAsked); });
  CAIRN_RETURN_IF_ERROR(places.status());
  if (attachment != lease_.attachment()) return LeaseGivenBack();
  asked_attachment_ = attachment;
  for (const ChunkPlace& place : *places) {
    if (writes_->TakeLoss(inode_, place)) ++lost;
  }
  return lost;
}

Status LossDetector::OnSynced() {
  if (writes_ == nullptr) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(size_t lost, LossesBeyondTheEnd());
  for (const uint64_t index : chunks_.unsynced()) {
    const ChunkState& chunk = chunks_.at(index);
    if (writes_->TakeLoss(inode_, chunk.place)) ++lost;
    if (chunk.sealed_durable) writes_->Forget(inode_, chunk.place.chunk);
  }
  if (lost == 0) return Status::Ok();
  Status status(StatusCode::kIoError,
                fmt::format("inode {}: the chunkservers lost unsynced writes to {} of its chunks, as in a "
                            "power cut; write the file again",
                            ToString(inode_), lost));
  CAIRN_LOG(Error, "{}", status.message());
  failures_.NoteLoss(status);
  return status;
}

void LossDetector::OnLossTold() {
  if (writes_ != nullptr) writes_->Forget(inode_);
  if (!lease_.lost().ok()) told_attachment_ = lease_.attachment();
}

}  // namespace cairn::client
