#include "master/requests/snapshot_needs.h"

#include <string>

#include "master/requests/read_only_rules.h"
#include "master/state/permissions.h"
#include "master/state/records.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::master {
namespace {

struct SnapshotNeed {
  const char* action;
  proto::AdminLevel admin;  // suffices by itself
  Need volume;              // otherwise this is needed, and the right uid
  enum : uint8_t { kAnybody, kOwnerOrRoot, kRoot, kNobody } uid;
};

std::optional<SnapshotNeed> SnapshotNeedOf(const proto::SnapshotRequest& request) {
  using Op = proto::SnapshotRequest;
  switch (request.op_case()) {
    case Op::kList:
      return {{"list snapshots", proto::ADMIN_VIEW, Need::kRead, SnapshotNeed::kAnybody}};
    case Op::kCreate:
    case Op::kRemove:
    case Op::kSchedule:
      return {{"take, remove or schedule snapshots", proto::ADMIN_OPERATE, Need::kChange,
               SnapshotNeed::kOwnerOrRoot}};
    case Op::kHold:
      return {{"hold or release snapshots", proto::ADMIN_OPERATE, Need::kRead, SnapshotNeed::kNobody}};
    case Op::kChanges:
    case Op::kDifferences:
      return {{"compare or send snapshots", proto::ADMIN_OWN, Need::kRead, SnapshotNeed::kRoot}};
    case Op::kRestore:
    case Op::kReceive:
      return {{"restore or receive snapshots", proto::ADMIN_OWN, Need::kChange, SnapshotNeed::kRoot}};
    case Op::kMirror:
      if (request.mirror().action() == proto::MirrorRequest::GET)
        return {{"list mirrors", proto::ADMIN_VIEW, Need::kRead, SnapshotNeed::kAnybody}};
      return {{"manage mirrors", proto::ADMIN_OWN, Need::kChange, SnapshotNeed::kRoot}};
    case Op::kClone:
    case Op::OP_NOT_SET:
      break;
  }
  return std::nullopt;
}

// The operation checks the modes.
Status NeedsOfClone(const InodeAccess& access, const proto::CloneRequest& clone) {
  CAIRN_RETURN_IF_ERROR(access.Check(clone.source(), Need::kReadData));
  CAIRN_RETURN_IF_ERROR(access.Check(clone.target(), Need::kWriteData));
  return CheckInodeWritable(access.meta, clone.target());
}

}  // namespace

Status CheckSnapshotNeeds(const InodeAccess& access, const proto::Request& envelope) {
  proto::SnapshotRequest request;
  if (!request.ParseFromString(envelope.snapshot()))
    return {StatusCode::kMalformed, "the request about snapshots cannot be decoded"};
  if (request.has_clone()) return NeedsOfClone(access, request.clone());
  const std::optional<SnapshotNeed> need = SnapshotNeedOf(request);
  if (!need) return {StatusCode::kNotSupported, "this master does not know that request about snapshots"};
  if (access.session.rights.admin >= need->admin) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(access.Check(request.root(), need->volume));
  if (need->uid == SnapshotNeed::kNobody)
    return {StatusCode::kNotPermitted,
            std::string("only an administrator of level operate may ") + need->action};
  const proto::Credentials& caller = envelope.credentials();
  if (need->uid == SnapshotNeed::kAnybody || IsRoot(caller)) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord root, LoadInode(access.meta, InodeId(request.root())));
  const bool owner_may = need->uid == SnapshotNeed::kOwnerOrRoot;
  if (owner_may && caller.uid() == root.uid()) return Status::Ok();
  return {StatusCode::kNotPermitted,
          "uid " + std::to_string(caller.uid()) + " may not " + need->action +
              " of this volume; that needs root" +
              (owner_may ? ", the owner of its root directory, or an administrator of level operate"
                         : ", or an administrator of level own")};
}

}  // namespace cairn::master
