// The two halves of a transaction's put: staging a nameless file, and giving it a name.
#include <algorithm>
#include <bit>
#include <string>
#include <utility>

#include "common/object_names.h"
#include "master/state/namespace_ops.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/transactions.h"

namespace cairn::master {
namespace {

// The record whose owner, mode and ACL the published file takes.
Result<proto::InodeRecord> ModelForPut(Context& c, const Directory& parent, const WalkedPath& place,
                                       uint32_t mode) {
  if (!place.inode) {
    CAIRN_RETURN_IF_ERROR(CheckAddEntry(parent.record, c.caller()));
    CAIRN_ASSIGN_OR_RETURN(auto made, NewInodeRecord(c, &parent, place.name, proto::REGULAR, mode));
    c.ChangeCounters(-1, 0, 0, 0);  // it is never stored
    return std::move(made.second);
  }
  if (!IsRegular(place.record)) {
    return Status(IsDirectory(place.record) ? StatusCode::kIsDirectory : StatusCode::kInvalidArgument,
                  "'" + place.name + "' is not a regular file");
  }
  CAIRN_RETURN_IF_ERROR(CheckRemoveEntry(parent.record, place.record, c.caller()));
  // The new content will pass for the owner's.
  CAIRN_RETURN_IF_ERROR(CheckMode(place.record, c.caller(), kMayWrite));
  proto::InodeRecord model = place.record;
  model.set_mode(WithoutSetId(model.mode()));
  return model;
}

}  // namespace

bool HeldByCaller(Context& c, InodeId inode) {
  return c.txn().Get(Family::kHolds, keys::Hold(inode, c.session())).has_value();
}

Result<InodeId> StagePutFile(Context& c, const proto::CreateOp& op) {
  CAIRN_RETURN_IF_ERROR(CheckTransactionsEnabled(c.txn()));
  if (!op.name().empty() || !c.session())
    return Status(StatusCode::kInvalidArgument, "a staged file belongs to a session and has no name");
  CAIRN_ASSIGN_OR_RETURN(const Directory parent, OpenDirectory(c.txn(), InodeId(op.parent())));
  CAIRN_RETURN_IF_ERROR(CheckAddEntry(parent.record, c.caller()));
  CAIRN_ASSIGN_OR_RETURN(auto made, NewInodeRecord(c, &parent, "", proto::REGULAR, 0600));
  auto& [inode, record] = made;
  record.set_mode(0600);
  record.clear_access_acl();
  record.set_staged_by(c.session().value());
  if (const uint64_t most = op.max_chunk_bytes(); most != 0) {
    if (!std::has_single_bit(most) || most < kMinPartChunkBytes)
      return Status(StatusCode::kInvalidArgument, "max_chunk_bytes is a power of two from 8 MiB");
    record.set_chunk_bytes(std::min(record.chunk_bytes(), most));
  }
  // The ledger charges an orphan to the quotas of the directory that it left.
  if (op.uncharged()) record.set_nlink(0);
  SaveInode(&c.txn(), inode, record);
  AddHold(c, inode, c.session());
  record.set_nlink(0);
  record.clear_parent();
  SaveInode(&c.txn(), inode, record);
  c.txn().Put(Family::kOrphans, keys::Inode(inode), keys::Inode(parent.inode));
  *c.reply().mutable_entry()->mutable_attr() = ToAttr(inode, record);
  return inode;
}

Result<proto::InodeRecord> LoadStagedFile(Context& c, InodeId staged) {
  auto record = InodeRecordOf(c.txn(), staged);
  if (!record || record->nlink() != 0 || record->staged_by() != c.session().value() ||
      !HeldByCaller(c, staged))
    return Status(StatusCode::kLeaseLost,
                  "the staged content was dropped while the client was away; try again");
  return *std::move(record);
}

Status PublishPutFile(Context& c, InodeId staged, const WalkedPath& place, uint32_t mode) {
  Result<proto::InodeRecord> record = LoadStagedFile(c, staged);
  CAIRN_RETURN_IF_ERROR(record.status());
  // They could grant capabilities to a file of another owner.
  if (record->xattrs() != 0)
    return {StatusCode::kInvalidArgument, "a staged file cannot have extended attributes"};
  CAIRN_ASSIGN_OR_RETURN(Directory parent, OpenDirectory(c.txn(), place.parent));
  CAIRN_RETURN_IF_ERROR(CheckSameVolume(*record, parent.record));
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord model, ModelForPut(c, parent, place, mode));
  if (const auto dentry = LoadDentry(c.txn(), parent.inode, place.name)) {
    proto::InodeRecord replaced = place.record;
    DropName(c, place.inode, &replaced, parent.inode, place.name, HeldByCaller(c, place.inode));
    ReplaceEntry(c, &parent, place.name, *dentry, staged, proto::REGULAR);
  } else {
    AddEntry(c, &parent, place.name, staged, proto::REGULAR);
  }
  c.TouchEntries(&parent.record);
  SaveDirectory(c, parent);

  RemoveHold(c, staged, c.session());
  c.txn().Delete(Family::kOrphans, keys::Inode(staged));
  record->clear_staged_by();
  record->clear_refund_bytes();
  record->set_uid(model.uid());
  record->set_gid(model.gid());
  record->set_mode(model.mode());
  record->set_access_acl(model.access_acl());
  record->set_nlink(1);
  AddLink(c, staged, &*record, parent.inode, place.name);
  c.MarkWritten(&*record);
  c.Touch(&*record);
  SaveInode(&c.txn(), staged, *record);
  c.effects().inodes.push_back(staged);
  return Status::Ok();
}

}  // namespace cairn::master
