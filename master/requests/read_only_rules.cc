#include "master/requests/read_only_rules.h"

#include "master/state/mirrors.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/shown_ids.h"
#include "master/state/staging.h"

namespace cairn::master {
namespace {

Status RefuseSnapshotChange() {
  return {
      StatusCode::kReadOnly,
      "snapshots are read-only; `cairn clone` makes a writable copy, `cairn snapshot remove` removes one"};
}

// The state machine does not know `.snapshots`, and would take the name for a free one.
bool NamesSnapshotsDirectory(const MetaReader& shown, uint64_t parent, std::string_view name) {
  const auto entry = MayNameSnapshots(name) ? LoadDentry(shown, InodeId(parent), name) : std::nullopt;
  return entry && IsSnapshotsDirectory(InodeId(entry->inode()));
}

Status CheckNameCreatable(const MetaReader& shown, uint64_t parent, const std::string& name) {
  if (NamesSnapshotsDirectory(shown, parent, name))
    return {StatusCode::kAlreadyExists, "'" + name + "' exists: it holds the volume's snapshots"};
  return CheckInodeWritable(shown, parent);
}

Status CheckNameChangeable(const MetaReader& shown, uint64_t parent, const std::string& name) {
  return NamesSnapshotsDirectory(shown, parent, name) ? RefuseSnapshotChange()
                                                      : CheckInodeWritable(shown, parent);
}

}  // namespace

Status CheckInodeWritable(const MetaReader& shown, uint64_t inode) {
  if (IsSnapshotInode(InodeId(inode))) return RefuseSnapshotChange();
  const auto record = InodeRecordOf(shown, InodeId(inode));
  if (!record || !IsReadOnlyVolume(shown, record->volume()) || IsStagedFile(shown, InodeId(inode)))
    return Status::Ok();
  return {StatusCode::kReadOnly,
          "the volume is a read-only mirror; `cairn mirror promote` makes it writable"};
}

Status CheckRequestWritable(const MetaReader& shown, const proto::Request& request) {
  using Op = proto::Request;
  switch (request.op_case()) {
    case Op::kCreate:
      return CheckNameCreatable(shown, request.create().parent(), request.create().name());
    case Op::kMkdir:
      return CheckNameCreatable(shown, request.mkdir().parent(), request.mkdir().name());
    case Op::kMknod:
      return CheckNameCreatable(shown, request.mknod().parent(), request.mknod().name());
    case Op::kSymlink:
      return CheckNameCreatable(shown, request.symlink().parent(), request.symlink().name());
    case Op::kLink:
      CAIRN_RETURN_IF_ERROR(
          CheckNameCreatable(shown, request.link().new_parent(), request.link().new_name()));
      return CheckInodeWritable(shown, request.link().inode());
    case Op::kUndelete:
      CAIRN_RETURN_IF_ERROR(CheckInodeWritable(shown, request.undelete().inode()));
      return CheckNameCreatable(shown, request.undelete().new_parent(), request.undelete().new_name());
    case Op::kUnlink:
      return CheckNameChangeable(shown, request.unlink().parent(), request.unlink().name());
    case Op::kRmdir:
      return CheckNameChangeable(shown, request.rmdir().parent(), request.rmdir().name());
    case Op::kRename:
      CAIRN_RETURN_IF_ERROR(CheckNameChangeable(shown, request.rename().parent(), request.rename().name()));
      return CheckNameChangeable(shown, request.rename().new_parent(), request.rename().new_name());
    case Op::kSetAttr:
      return CheckInodeWritable(shown, request.set_attr().inode());
    case Op::kSetXattr:
      return CheckInodeWritable(shown, request.set_xattr().inode());
    case Op::kRemoveXattr:
      return CheckInodeWritable(shown, request.remove_xattr().inode());
    case Op::kSetPolicy:  // a mirror has policies of its own
      return IsSnapshotInode(InodeId(request.set_policy().inode())) ? RefuseSnapshotChange() : Status::Ok();
    case Op::kLease:
      if (request.lease().mode() != proto::LEASE_WRITE) return Status::Ok();
      return CheckInodeWritable(shown, request.lease().inode());
    case Op::kAccess:
      if ((request.access().mask() & kMayWrite) == 0) return Status::Ok();
      return CheckInodeWritable(shown, request.access().inode());
    default:
      return Status::Ok();
  }
}

void MarkReadOnly(const MetaReader& shown, proto::Reply* reply) {
  const auto mark = [&](proto::Attr* attr) {
    attr->set_read_only(IsSnapshotInode(InodeId(attr->inode())) || IsReadOnlyVolume(shown, attr->volume()));
  };
  if (reply->entry().has_attr()) mark(reply->mutable_entry()->mutable_attr());
  if (reply->layout().has_attr()) mark(reply->mutable_layout()->mutable_attr());
  if (!reply->has_read_dir()) return;
  for (proto::DirEntry& entry : *reply->mutable_read_dir()->mutable_entries()) {
    if (entry.has_attr()) mark(entry.mutable_attr());
  }
}

}  // namespace cairn::master
