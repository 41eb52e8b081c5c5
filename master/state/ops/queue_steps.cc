#include "master/state/ops/queue_steps.h"

#include <algorithm>
#include <string>

#include "common/queue_attributes.h"
#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/ops/ops.h"
#include "master/state/permissions.h"
#include "master/state/records.h"
#include "master/state/transactions/queues.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kChunksPerTrim = 1024;

Status StoreQueueOffset(Context& c, InodeId inode, std::string_view name, uint64_t offset) {
  proto::SetXattrOp op;
  op.set_inode(inode.value());
  op.set_name(std::string(name));
  op.set_value(std::to_string(offset));
  return ApplySetXattr(c, op);
}

Status AdvanceConsumer(Context& c, InodeId inode, const proto::TransactionStep& step) {
  const std::string& name = step.argument();
  CAIRN_RETURN_IF_ERROR(CheckConsumerName(name));
  const auto consumers = ConsumersOf(c.txn(), inode);
  const uint64_t at = consumers.contains(name) ? consumers.at(name) : kNewConsumer;
  if (step.from_offset() != at && step.from_offset() != kAnyConsumerOffset) {
    return {StatusCode::kConflict, at == kNewConsumer ? "there is no consumer " + name
                                                      : "consumer " + name + " is at offset " +
                                                            std::to_string(at) + "; read on from there"};
  }
  if (at == kNewConsumer && consumers.size() >= kMaxConsumers)
    return {StatusCode::kArgumentTooBig,
            "a file has at most 100 consumers; see `cairn record consumer remove`"};
  if (const uint64_t start = QueueStartOf(c.txn(), inode); step.offset() < start)
    return OffsetIsTrimmed(step.offset(), start);
  return StoreQueueOffset(c, inode, ConsumerXattr(name), step.offset());
}

Status TrimQueue(Context& c, InodeId inode, const proto::TransactionStep& step) {
  const uint64_t before = QueueStartOf(c.txn(), inode);
  for (const auto& [name, offset] : ConsumersOf(c.txn(), inode)) {
    if (step.offset() > std::max(offset, before) && step.from_offset() != kAnyConsumerOffset)
      return {StatusCode::kConflict, "consumer " + name + " is still at offset " + std::to_string(offset)};
  }
  CAIRN_RETURN_IF_ERROR(StoreQueueOffset(c, inode, kQueueStartXattr, std::max(before, step.offset())));

  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadInode(c.txn(), inode));
  const uint64_t first_kept =
      (step.offset() - std::min(step.offset(), kKeptBeforeStartBytes)) / record.chunk_bytes();
  const auto count = std::ranges::count_if(ChunksOfInode(c.txn(), inode, 0, kChunksPerTrim),
                                           [&](const ChunkAt& at) { return at.index < first_kept; });
  if (count == 0) return Status::Ok();
  const uint64_t freed = DeleteChunks(c, inode, 0, /*deleted_by_quorum=*/true, static_cast<size_t>(count));
  record.set_allocated_bytes(record.allocated_bytes() - std::min(freed, record.allocated_bytes()));
  c.MarkWritten(&record);
  record.clear_content_tag();
  c.Touch(&record);
  SaveInode(&c.txn(), inode, record);
  // As any change of the content.
  proto::SetAttrOp privileges;
  privileges.set_inode(inode.value());
  privileges.set_kill_priv(true);
  return ApplySetAttr(c, privileges);
}

}  // namespace

Status ApplyQueueStep(Context& c, InodeId inode, const proto::TransactionStep& step) {
  if (!HasSharing(c.txn()))
    return {StatusCode::kNotSupported,
            "trimming and consumers need feature level 7: run `cairn feature-level raise`"};
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(c.txn(), inode));
  if (!IsRegular(record)) return {StatusCode::kInvalidArgument, "not a record file"};
  CAIRN_RETURN_IF_ERROR(CheckMode(record, c.caller(), kMayRead | kMayWrite));
  // Under a write lease the size lags. The transaction recalls the lease, and comes here again.
  if (step.offset() > record.size() && !WriteLeaseOf(c.txn(), inode))
    return {StatusCode::kInvalidArgument, "offset " + std::to_string(step.offset()) +
                                              " is beyond the end at " + std::to_string(record.size())};
  return step.kind() == proto::TransactionStep::TRIM ? TrimQueue(c, inode, step)
                                                     : AdvanceConsumer(c, inode, step);
}

}  // namespace cairn::master
