#include "master/state/chunks/clones.h"

#include <algorithm>
#include <string>
#include <vector>

#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/ops/ops.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/state/trash.h"

namespace cairn::master {
namespace {

constexpr size_t kRefsReadPerSlice = 4096;

std::vector<uint32_t> ServersOfVolumeId(const MetaReader& reader, uint64_t volume) {
  const proto::Policy policy = OwnPolicy(reader, InodeId(volume)).value_or(proto::Policy());
  return {policy.servers().begin(), policy.servers().end()};
}

}  // namespace

Result<size_t> CheckShareable(const MetaReader& reader, InodeId source, ChunkAt at) {
  const auto record = LoadChunk(reader, at.chunk);
  if (!record || !BelongsTo(*record, source, at.index) || record->state() == proto::CHUNK_DELETING)
    return Status(StatusCode::kDamaged, LostRecordDetail(at.chunk));
  if (record->state() != proto::CHUNK_SEALED) {
    return Status(StatusCode::kDamaged, "chunk " + ToString(at.chunk) + " of the source is " +
                                            ChunkStateName(*record) + "; see `cairn chunk explain`");
  }
  const size_t refs = RefsOfChunk(reader, at.chunk, *record, kMaxRefsForClone).size();
  if (refs < kMaxRefsForClone) return refs;
  return Status(StatusCode::kTooManyLinks,
                std::to_string(kMaxRefsForClone) +
                    " files share this data already; copy it with `cairn cp`, and clone the copy");
}

Status CheckClone(const MetaReader& reader, InodeId source, InodeId target,
                  const proto::Credentials& caller) {
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord from, LoadInode(ShownReader(reader), source));
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord to, LoadInode(reader, target));
  if (!IsRegular(from) || !IsRegular(to) || source == target)
    return {StatusCode::kInvalidArgument, "a clone needs two different regular files"};
  CAIRN_RETURN_IF_ERROR(CheckMode(from, caller, kMayRead));
  if (!ActsAsOwner(to, caller)) CAIRN_RETURN_IF_ERROR(CheckMode(to, caller, kMayWrite));
  if (ServersOfVolumeId(reader, from.volume()) == ServersOfVolumeId(reader, to.volume())) return Status::Ok();
  return {StatusCode::kCrossDevice,
          "the two volumes keep their data on different servers, so they cannot share it; use `cairn cp`"};
}

Status ApplyCloneSlots(Context& c, const proto::CloneSlotsCmd& op) {
  const InodeId source(op.source());
  const InodeId target(op.target());
  CAIRN_RETURN_IF_ERROR(CheckClone(c.txn(), source, target, c.caller()));
  if (WriteLeaseOf(c.txn(), source) || WriteLeaseOf(c.txn(), target))
    return {StatusCode::kBusy, "the source or the target of the clone is being written"};
  if (op.first() == 0) {
    proto::SetAttrOp empty;
    empty.set_inode(op.target());
    empty.set_size(0);
    empty.set_open_for_write(true);
    CAIRN_RETURN_IF_ERROR(ApplySetAttr(c, empty));
    if (!c.effects().cuts.empty()) return Status::Ok();  // repeated when the target is empty
  }
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord from, LoadInode(ShownReader(c.txn()), source));
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord to, LoadInode(c.txn(), target));
  to.set_chunk_bytes(from.chunk_bytes());
  to.set_size(from.size());
  to.set_appended_begin(from.appended_begin());
  to.set_appended_end(from.appended_end());
  size_t slots = 0;
  size_t refs_read = 0;
  for (const ChunkAt& at : ChunksOfInode(ShownReader(c.txn()), source, op.first(), size_t{op.count()} + 1)) {
    if (slots++ == op.count() || refs_read >= kRefsReadPerSlice) {
      to.set_size(std::min(from.size(), at.index * from.chunk_bytes()));
      break;
    }
    CAIRN_ASSIGN_OR_RETURN(const size_t refs, CheckShareable(c.txn(), source, at));
    refs_read += refs;
    to.set_allocated_bytes(to.allocated_bytes() +
                           static_cast<uint64_t>(ReplaceSlot(c, target, at.index, at.chunk)));
  }
  c.Touch(&to);
  SaveInode(&c.txn(), target, to);
  if (to.nlink() == 0) CountTrashAnew(c, target, to);
  c.effects().inodes.push_back(target);
  *c.reply().mutable_entry()->mutable_attr() = ToAttr(target, to);
  return Status::Ok();
}

Status ApplyDeleteReleased(Context& c, const proto::DeleteReleasedCmd& op) {
  const ChunkId chunk(op.chunk());
  const auto record = LoadChunk(c.txn(), chunk);
  if (!record || !IsReleased(c.txn(), chunk) || !RefsOfChunk(c.txn(), chunk, *record, 1).empty())
    return {StatusCode::kFailedPrecondition, "chunk " + ToString(chunk) + " is not released"};
  c.txn().Delete(Family::kMeta, keys::Key(kReleasedPrefix, chunk));
  DeleteChunk(c, chunk, *record, /*deleted_by_quorum=*/true);
  c.ChangeCounters(0, -1, +1, 0);
  return Status::Ok();
}

}  // namespace cairn::master
