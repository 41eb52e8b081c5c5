// The two steps of a fork in the log (master/requests/chunk_forks.h).
#include <optional>

#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/ops/ops.h"

namespace cairn::master {
namespace {

// The copy starts in the deleting queue, so a fork that never finishes is erased like any deleted chunk.
Status RecordForkCopy(Context& c, const proto::ForkChunkCmd& op, const proto::ChunkRecord& source) {
  const ChunkId copy(op.copy());
  if (!copy || LoadChunk(c.txn(), copy))
    return {StatusCode::kFailedPrecondition, "chunk number " + ToString(copy) + " is in use"};
  proto::ChunkRecord record;
  record.set_inode(op.inode());
  record.set_index(source.index());
  record.set_state(proto::CHUNK_DELETING);
  record.set_replicas(source.replicas());
  record.set_write_quorum(source.write_quorum());
  record.set_epoch(op.epoch());
  *record.mutable_members() = op.members().empty() ? source.members() : op.members();
  if (op.has_lineage()) *record.mutable_lineage() = op.lineage();
  *record.mutable_deleting_since() = c.now();
  UpdateChunk(c, copy, nullptr, record);
  c.ChangeCounters(0, 0, +1, 0);
  return Status::Ok();
}

Status SwitchToForkCopy(Context& c, const proto::ForkChunkCmd& op, const proto::ChunkRecord& source) {
  const ChunkId copy(op.copy());
  const std::optional<proto::ChunkRecord> before = LoadChunk(c.txn(), copy);
  if (!before || before->state() != proto::CHUNK_DELETING || before->epoch() != op.epoch())
    return {StatusCode::kFailedPrecondition, "chunk " + ToString(copy) + " is not an unfinished copy"};
  if (static_cast<uint32_t>(op.carriers_size()) < source.write_quorum())
    return {StatusCode::kNoQuorum, "too few servers have chunk " + ToString(copy)};
  // The mutation count stays: pending truncations refer to it, and so may the writer.
  proto::ChunkRecord record = source;
  record.set_inode(op.inode());
  record.clear_shared();
  record.clear_shared_id();
  record.clear_pending_epoch();
  record.clear_pending_reason();
  record.clear_loss();
  record.set_epoch(op.epoch());
  record.mutable_sealed()->set_epoch(op.epoch());
  *record.mutable_base() = source.sealed();
  *record.mutable_durable() = record.sealed();
  *record.mutable_carriers() = op.carriers();
  if (!op.members().empty()) *record.mutable_members() = op.members();
  record.clear_lineage();
  if (op.has_lineage()) *record.mutable_lineage() = op.lineage();
  if (op.lineage().family() == op.source() && source.lineage().family() == 0) {
    proto::ChunkRecord first = source;
    first.mutable_lineage()->set_family(op.source());
    UpdateChunk(c, ChunkId(op.source()), &source, first);
  }
  UpdateChunk(c, copy, &*before, record);
  c.ChangeCounters(0, +1, -1, 0);
  (void)ReplaceSlot(c, InodeId(op.inode()), record.index(), copy);  // both take the same space
  c.effects().chunks_sealed.push_back(copy);
  return Status::Ok();
}

}  // namespace

Status ApplyForkChunk(Context& c, const proto::ForkChunkCmd& op) {
  const InodeId inode(op.inode());
  const std::optional<WriteLease> lease = WriteLeaseOf(c.txn(), inode);
  if (!lease || lease->vanished || lease->lease.value() != op.lease())
    return {StatusCode::kLeaseLost, "the write lease on inode " + ToString(inode) + " has ended"};
  const ChunkId chunk(op.source());
  const std::optional<proto::ChunkRecord> source = LoadChunk(c.txn(), chunk);
  if (!source || source->state() != proto::CHUNK_SEALED ||
      FromProto(source->sealed()) != FromProto(op.stamp()) ||
      ChunkAtIndex(c.txn(), inode, source->index()) != chunk) {
    return {StatusCode::kNoQuorum, "chunk " + ToString(chunk) + " was reconfigured while it was copied"};
  }
  return op.carriers().empty() ? RecordForkCopy(c, op, *source) : SwitchToForkCopy(c, op, *source);
}

}  // namespace cairn::master
