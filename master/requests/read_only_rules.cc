#include "master/requests/read_only_rules.h"

#include "common/peer_errors.h"
#include "common/requests/request_traits.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/streams/mirrors.h"
#include "master/state/streams/staging.h"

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

Status CheckTargetWritable(const MetaReader& shown, const RequestTarget& target) {
  if (target.name == nullptr || !NamesSnapshotsDirectory(shown, target.inode, *target.name))
    return CheckInodeWritable(shown, target.inode);
  if (!target.new_name) return RefuseSnapshotChange();
  return {StatusCode::kAlreadyExists, "'" + *target.name + "' exists: it holds the volume's snapshots"};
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
  using ReadOnly = RequestTraits::ReadOnly;
  const RequestTraits traits = TraitsOf(request);
  if (traits.read_only == ReadOnly::kAllowed || traits.read_only == ReadOnly::kHandlerDecides)
    return Status::Ok();
  // Without targets, nothing shows that the request is harmless.
  if (traits.targets.empty()) return UnknownRequest();
  for (const RequestTarget& target : traits.targets) {
    if (traits.read_only == ReadOnly::kRefused) {
      CAIRN_RETURN_IF_ERROR(CheckTargetWritable(shown, target));
    } else if (IsSnapshotInode(InodeId(target.inode))) {
      return RefuseSnapshotChange();
    }
  }
  return Status::Ok();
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
