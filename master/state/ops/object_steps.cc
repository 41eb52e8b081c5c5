// What a gateway's transactions add to their steps: attributes, content tags, shared parts and pruning.

#include <algorithm>

#include "common/object_names.h"
#include "master/state/acl.h"
#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/clones.h"
#include "master/state/ops/ops.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/metadata_allowance.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/objects.h"
#include "master/state/transactions/transactions.h"

namespace cairn::master {
namespace {

constexpr int kMaxAttributesOfStep = 1024;
constexpr size_t kMaxContentTagBytes = 128;

}  // namespace

Status ApplyObjectAttributes(Context& c, InodeId inode, const proto::TransactionStep& step) {
  if (step.attributes_size() > kMaxAttributesOfStep)
    return {StatusCode::kArgumentTooBig, "too many attributes"};
  for (const proto::ObjectAttribute& attribute : step.attributes()) {
    const auto named = [&](auto op) {
      op.set_inode(inode.value());
      op.set_name(kObjectXattrPrefix + attribute.name());
      return op;
    };
    proto::SetXattrOp set = named(proto::SetXattrOp());
    set.set_value(attribute.value());
    Status applied =
        attribute.has_value() ? ApplySetXattr(c, set) : ApplyRemoveXattr(c, named(proto::RemoveXattrOp()));
    if (!applied.ok() && applied.code() != StatusCode::kNoAttribute) return applied;
  }
  return Status::Ok();
}

Status TagObject(Context& c, const proto::TransactionStep& step) {
  if (step.content_tag().size() > kMaxContentTagBytes)
    return {StatusCode::kArgumentTooBig, "the content tag is too long"};
  const InodeId inode(step.inode());
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadInode(c.txn(), inode));
  // A preview comes before the writer's last commit.
  if (!WriteLeaseOf(c.txn(), inode) && record.size() != step.offset())
    return {StatusCode::kLeaseLost, "a part of the staged content was lost; try again"};
  record.set_content_tag(step.content_tag());
  SaveInode(&c.txn(), inode, record);
  CAIRN_RETURN_IF_ERROR(ApplyObjectAttributes(c, inode, step));
  if (std::ranges::count(step.attributes(), kUploadedAttribute, &proto::ObjectAttribute::name) == 0)
    return Status::Ok();
  // Written directly, since setting an attribute moves the ctime.
  const std::string key = keys::Xattr(inode, std::string(kObjectXattrPrefix) + kUploadedAttribute);
  CAIRN_ASSIGN_OR_RETURN(record, LoadInode(c.txn(), inode));
  if (c.txn().Get(Family::kXattrs, key))
    c.txn().Put(Family::kXattrs, key, record.ctime().SerializeAsString());
  CountXattrBytes(c.txn(), inode, &record);
  SaveInode(&c.txn(), inode, record);
  return Status::Ok();
}

Status SharePart(Context& c, const WalkedPath& part, const proto::TransactionStep& step,
                 proto::TransactionReply* reply) {
  const InodeId target(step.inode());
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord to, LoadStagedFile(c, target));
  CAIRN_RETURN_IF_ERROR(CheckClone(c.txn(), part.inode, target, c.caller()));
  CAIRN_RETURN_IF_ERROR(CheckSameVolume(to, part.record));
  const uint64_t chunk_bytes = to.chunk_bytes();
  const uint64_t begin = step.from_offset();
  const uint64_t end = step.offset();
  if (part.record.chunk_bytes() != chunk_bytes || begin % chunk_bytes != 0 || begin >= end ||
      end > part.record.size() || (end % chunk_bytes != 0 && end != part.record.size()))
    return {StatusCode::kInvalidArgument, "only whole chunks of the same size can be shared"};
  const uint64_t count = (end - begin - 1) / chunk_bytes + 1;
  if (reply->shared_chunks_size() + count > kMaxSharedSlots)
    return {StatusCode::kArgumentTooBig,
            "a transaction shares at most " + std::to_string(kMaxSharedSlots) + " chunks"};
  c.effects().inodes.push_back(target);
  reply->add_compared(part.inode.value());
  if (WriteLeaseOf(c.txn(), part.inode) || WriteLeaseOf(c.txn(), target))
    return c.preview() ? Status::Ok() : Status(StatusCode::kBusy, "the part or the object is being written");
  if (to.size() != begin) return {StatusCode::kLeaseLost, "a part of the staged content was lost; try again"};
  for (const ChunkAt& at : ChunksOfInode(c.txn(), part.inode, begin / chunk_bytes, count)) {
    if (at.index * chunk_bytes >= end) break;
    CAIRN_RETURN_IF_ERROR(CheckShareable(c.txn(), part.inode, at).status());
    to.set_allocated_bytes(to.allocated_bytes() +
                           static_cast<uint64_t>(ReplaceSlot(c, target, at.index, at.chunk)));
    reply->add_shared_chunks(at.chunk.value());
  }
  to.set_size(end);
  c.Touch(&to);
  SaveInode(&c.txn(), target, to);
  return Status::Ok();
}

Status RefundParts(Context& c, InodeId directory, InodeId voucher) {
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadStagedFile(c, voucher));
  const auto charge = LoadUnlinked(c.txn(), voucher);
  const bool applies = charge && charge->quotas == QuotasOver(c.txn(), directory);
  record.set_refund_bytes(applies ? LoadTotals(c.txn(), directory).total[Usage::kAllocated] : 0);
  SaveInode(&c.txn(), voucher, record);
  c.effects().inodes.push_back(voucher);
  return Status::Ok();
}

bool MayPrune(Context& c, const WalkedPath& place) {
  const proto::InodeRecord& record = place.record;
  if (record.size() != 0 || !IsUnclaimedFolder(c.txn(), place.inode, record) ||
      HasOwnRules(c.txn(), place.inode))
    return false;
  const auto parent = InodeRecordOf(c.txn(), place.parent);
  if (!parent || !CheckRemoveEntry(*parent, record, c.caller()).ok()) return false;
  // Prune only if the next put would recreate the directory with these permissions.
  const InheritedAcl again = parent->default_acl().empty() ? InheritedAcl{"", 0777 & ~c.caller().umask()}
                                                           : InheritAcl(parent->default_acl(), 0777);
  return (again.mode & ~record.mode()) == 0 && (record.mode() & kSticky) == 0 &&
         again.access == record.access_acl() && parent->default_acl() == record.default_acl();
}

Status ClaimDirectory(Context& c, InodeId directory) {
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadInode(c.txn(), directory));
  if (!IsUnclaimedFolder(c.txn(), directory, record)) return Status::Ok();
  record.set_claimed(true);
  SaveInode(&c.txn(), directory, record);
  return Status::Ok();
}

}  // namespace cairn::master
