#include "master/requests/request_needs.h"

#include <algorithm>
#include <string>

#include "common/peer_errors.h"
#include "common/requests/request_traits.h"
#include "master/access/s3_keys.h"
#include "master/requests/snapshot_needs.h"
#include "master/requests/transaction_request.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/schedules.h"
#include "master/state/trash.h"
#include "master/state/xattrs.h"

namespace cairn::master {
namespace {

Status NeedsOfReadDir(const InodeAccess& access, proto::ReadDirOp* op) {
  CAIRN_RETURN_IF_ERROR(access.Check(op->inode(), Need::kSee));
  const auto& user = access.session.rights.pinned;
  if (!user) return Status::Ok();
  if (!access.ActsAsOwnerOf(op->inode())) op->clear_opened();
  // Attributes come with leases, which would make the entries reachable.
  if (!CheckAccess(access.meta, InodeId(op->inode()), kMayExecute, *user).ok()) op->clear_with_attrs();
  return Status::Ok();
}

Status NeedsOfStatFs(const InodeAccess& access, proto::StatFsOp* op) {
  if (op->inode() == 0) op->set_inode(kRootInode.value());
  const Rights& rights = access.session.rights;
  if (op->inode() == kRootInode.value() && rights.To(0) == proto::ACCESS_NONE) {
    for (const auto& [volume, granted] : rights.volumes) {
      if (!access.CheckVolume(volume, Need::kRead).ok()) continue;
      op->set_inode(volume);
      break;
    }
  }
  return access.Check(op->inode(), Need::kSee);
}

// A mount clears set-id bits and file capabilities before it writes. A user's own program might not.
Status NeedsOfWriteLease(const InodeAccess& access, uint64_t number, bool truncates) {
  CAIRN_RETURN_IF_ERROR(access.Check(number, Need::kWriteData));
  const auto& user = access.session.rights.pinned;
  if (!user || IsRoot(*user) || truncates) return Status::Ok();
  const InodeId inode(number);
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(access.meta, inode));
  const uint32_t set_id = record.mode() ^ WithoutSetId(record.mode());
  const bool could_set = user->uid() == record.uid() &&
                         ((set_id & kSetGid) == 0 || InGroup(*user, record.gid()) == Membership::kYes);
  const bool capable =
      record.xattrs() > 0 && access.meta.Get(Family::kXattrs, keys::Xattr(inode, kCapability));
  if (!capable && (set_id == 0 || could_set)) return Status::Ok();
  return {StatusCode::kNotPermitted,
          "inode " + ToString(inode) + " has set-id bits or capabilities; clear them before writing to it"};
}

Status NeedsOfLease(const InodeAccess& access, const proto::Request& request) {
  const proto::LeaseOp& op = request.lease();
  if (op.mode() != proto::LEASE_WRITE) return access.Check(op.inode(), Need::kRead);
  if (op.for_queue()) return access.Check(op.inode(), Need::kChange);
  const bool truncates =
      op.truncate_to_zero() && !StoredReply(access.meta, access.session.id, request.number());
  return NeedsOfWriteLease(access, op.inode(), truncates);
}

Status NeedsOfSetAttr(const InodeAccess& access, const proto::SetAttrOp& op) {
  const bool checks_itself = op.has_mode() || op.has_uid() || op.has_gid() || op.has_atime() ||
                             op.has_mtime() || op.atime_now() || op.mtime_now();
  return access.Check(op.inode(), checks_itself && !op.has_size() ? Need::kChange : Need::kWriteData);
}

Status NeedsOfWriteBack(const InodeAccess& access, proto::WriteBackOp* op) {
  for (proto::InodeCommit& commit : *op->mutable_commits()) {
    // The state machine demands the write lease, and that each chunk belongs to the file.
    CAIRN_RETURN_IF_ERROR(access.CheckVolumeIfPresent(commit.inode(), Need::kChange));
    TrimCommit(access, &commit);
  }
  return Status::Ok();
}

Status NeedsOfTrouble(const InodeAccess& access, proto::ChunkTroubleOp* op) {
  const ChunkId chunk(op->chunk());
  const auto record = LoadChunk(access.meta, chunk);
  const bool frozen = record && IsFrozen(access.meta, *record);
  const bool in_named_file =
      frozen && ChunkAtIndex(access.meta, InodeId(op->inode()), record->index()) == chunk;
  if (!record || (frozen ? !in_named_file : !InodeExists(access.meta, InodeId(record->inode()))))
    return {StatusCode::kLeaseLost, "chunk " + ToString(chunk) + " is not part of the file any more"};
  CAIRN_RETURN_IF_ERROR(access.CheckVolumeIfPresent(op->inode(), Need::kRead));
  CAIRN_RETURN_IF_ERROR(access.Check(frozen ? op->inode() : record->inode(), Need::kOpen));
  const Rights& rights = access.session.rights;
  const auto may_write = [&](const ChunkRef& ref) {
    return rights.pinned ? access.Check(ref.inode.value(), Need::kWriteData).ok()
                         : rights.To(ref.volume) == proto::ACCESS_WRITE;
  };
  if (std::ranges::all_of(RefsOfChunk(access.meta, chunk, *record), may_write)) return Status::Ok();
  // A reader's word must not condemn replicas. It only makes the master ask their servers.
  if (record->state() == proto::CHUNK_OPEN) op->clear_members();
  for (proto::MemberTrouble& member : *op->mutable_members())
    member.mutable_status()->set_code(static_cast<uint32_t>(StatusCode::kIoError));
  return Status::Ok();
}

Status NeedsOfLock(const InodeAccess& access, const proto::FileLock& lock) {
  if (lock.type() == proto::LOCK_UNLOCK) return access.CheckVolumeIfPresent(lock.inode(), Need::kRead);
  if (lock.type() == proto::LOCK_SHARED) return access.Check(lock.inode(), Need::kOpen);
  CAIRN_RETURN_IF_ERROR(access.CheckVolume(lock.inode(), Need::kChange));
  return access.Check(lock.inode(), lock.space() == proto::LOCK_FLOCK ? Need::kOpen : Need::kWriteData);
}

// The state machine demands uid 0 besides.
Status NeedsOfSetPolicy(const InodeAccess& access, const proto::SetPolicyOp& op) {
  const Rights& rights = access.session.rights;
  if (rights.admin >= proto::ADMIN_OPERATE || access.session.principal.anonymous()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(access.Check(op.inode(), Need::kChange));
  const InodeId inode(op.inode());
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(access.meta, inode));
  const auto refuse = [&](const std::string& what) {
    return Status(StatusCode::kNotPermitted,
                  security::DescribeIdentity(rights.name) + " may not " + what +
                      "; that needs an administrator of level operate, such as root on a master");
  };
  const InodeId top = record.volume() == 0 ? kRootInode : InodeId(record.volume());
  if (inode == top) return refuse("change the policy of a whole volume");
  CAIRN_ASSIGN_OR_RETURN(const proto::Policy limit, EffectivePolicy(access.meta, top));
  const proto::Policy before = OwnPolicy(access.meta, inode).value_or(proto::Policy());
  if ((op.policy().replicas() != before.replicas() || op.policy().write_quorum() != before.write_quorum()) &&
      VolumeHasHolds(access.meta, record.volume()))
    return refuse("change the number of copies while snapshots of the volume are on hold");
  if (rights.provisioner) return Status::Ok();
  // Quotas count one copy, wherever it is stored.
  if (op.policy().replicas() > std::max(limit.replicas(), before.replicas()))
    return refuse("ask for more than the volume's " + std::to_string(limit.replicas()) + " replicas");
  if (op.policy().storage_class() != before.storage_class()) return refuse("change the storage class");
  // The trash and the records of chunks come on top of a quota.
  if (op.policy().trash_seconds() > std::max(limit.trash_seconds(), before.trash_seconds()))
    return refuse("keep deleted files longer than the volume does");
  if (const uint64_t bytes = op.policy().chunk_bytes();
      bytes != 0 && bytes != before.chunk_bytes() && bytes < limit.chunk_bytes())
    return refuse("ask for smaller chunks than the volume's");
  // One that the servers cannot meet would make the whole cluster unhealthy.
  if (op.policy().failure_domain() != before.failure_domain()) return refuse("change the failure domain");
  return Status::Ok();
}

Status NeedsOfUndelete(const InodeAccess& access, const proto::UndeleteOp& op) {
  CAIRN_RETURN_IF_ERROR(access.CheckVolumeIfPresent(op.inode(), Need::kChange));
  const InodeId inode(op.inode());
  const auto trash = TrashRecordOf(access.meta, inode);
  const auto& user = access.session.rights.pinned;
  // The state machine's refusal would tell a user the path.
  if (!trash || (user && user->uid() != trash->deleted_by() && !access.ActsAsOwnerOf(op.inode())))
    return {StatusCode::kNotFound, "nothing of yours with number " + ToString(inode) + " is in the trash"};
  if (op.new_parent() != 0) return access.Check(op.new_parent(), Need::kChange);
  const Status allowed = access.Check(trash->parent(), Need::kChange);
  return allowed.code() == StatusCode::kStaleHandle ? Status::Ok()
                                                    : allowed;  // the operation says what to do
}

Status NeedsOfPurge(const InodeAccess& access, proto::TrashPurgeOp* op) {
  const auto& user = access.session.rights.pinned;
  proto::TrashPurgeOp present;
  for (const uint64_t inode : op->inodes()) {
    CAIRN_RETURN_IF_ERROR(access.CheckVolumeIfPresent(inode, Need::kChange));
    const auto trash = TrashRecordOf(access.meta, InodeId(inode));
    if (!trash) continue;
    if (user && user->uid() != trash->deleted_by() && !access.ActsAsOwnerOf(inode))
      return {StatusCode::kNotPermitted,
              "number " + std::to_string(inode) + " in the trash is another user's"};
    present.add_inodes(inode);
  }
  op->Swap(&present);
  return Status::Ok();
}

// One batch mixes volumes, and reading a read-only one is no error.
void TrimAccessTimes(const InodeAccess& access, proto::AccessedOp* op) {
  const auto refused = [&](const proto::AccessTime& file) {
    return !access.Check(file.inode(), Need::kChange).ok();
  };
  auto& files = *op->mutable_files();
  files.erase(std::remove_if(files.begin(), files.end(), refused), files.end());
}

Status NeedsOfTargets(const InodeAccess& access, const RequestTargets& targets, Need need) {
  for (const RequestTarget& target : targets) CAIRN_RETURN_IF_ERROR(access.Check(target.inode, need));
  return Status::Ok();
}

Status NeedsByOwnRule(const InodeAccess& access, proto::Request* request) {
  using Op = proto::Request;
  switch (request->op_case()) {
    case Op::kBandwidth:
      return access.CheckVolume(request->bandwidth().inode(), Need::kRead);
    case Op::kLink:  // the source's error comes first
      CAIRN_RETURN_IF_ERROR(access.Check(request->link().inode(), Need::kChange));
      return access.Check(request->link().new_parent(), Need::kChange);
    case Op::kLease:
      return NeedsOfLease(access, *request);
    case Op::kLock:
      return NeedsOfLock(access, request->lock().lock());
    case Op::kSetAttr:
      return NeedsOfSetAttr(access, request->set_attr());
    case Op::kSetPolicy:
      return NeedsOfSetPolicy(access, request->set_policy());
    case Op::kSnapshot:
      return CheckSnapshotNeeds(access, *request);
    case Op::kTransaction:
      return CheckTransactionNeeds(access, *request);
    case Op::kUndelete:
      return NeedsOfUndelete(access, request->undelete());
    case Op::kReadDir:
      return NeedsOfReadDir(access, request->mutable_read_dir());
    case Op::kStatFs:
      return NeedsOfStatFs(access, request->mutable_stat_fs());
    case Op::kWriteBack:
      return NeedsOfWriteBack(access, request->mutable_write_back());
    case Op::kChunkTrouble:
      return NeedsOfTrouble(access, request->mutable_chunk_trouble());
    case Op::kTrashPurge:
      return NeedsOfPurge(access, request->mutable_trash_purge());
    case Op::kAccessed:
      TrimAccessTimes(access, request->mutable_accessed());
      return Status::Ok();
    default:
      return UnknownRequest();
  }
}

}  // namespace

Status CheckRequestNeeds(const InodeAccess& access, proto::Request* request) {
  if (request->create().uncharged() || request->create().max_chunk_bytes() != 0)
    CAIRN_RETURN_IF_ERROR(CheckServesS3(access.session.principal, access.session.rights));
  if (request->has_transaction()) CAIRN_RETURN_IF_ERROR(CheckQuotaSteps(access, *request));
  if (Unrestricted(access.session.rights) && !request->has_set_policy() && !request->has_snapshot())
    return Status::Ok();
  using Right = RequestTraits::Right;
  const RequestTraits traits = TraitsOf(*request);
  switch (traits.right) {
    case Right::kSee:
      return NeedsOfTargets(access, traits.targets, Need::kSee);
    case Right::kRead:
      return NeedsOfTargets(access, traits.targets, Need::kRead);
    case Right::kChange:
      return NeedsOfTargets(access, traits.targets, Need::kChange);
    case Right::kOpen:
      return NeedsOfTargets(access, traits.targets, Need::kOpen);
    case Right::kWriteData:
      return NeedsOfTargets(access, traits.targets, Need::kWriteData);
    case Right::kNoRight:
      return Status::Ok();
    case Right::kOwnRule:
      break;
  }
  return NeedsByOwnRule(access, request);
}

Status CheckQueueable(const proto::Request& request) {
  const bool kind_fits = request.has_create() || request.has_mkdir() || request.has_symlink() ||
                         request.has_unlink() || request.has_rmdir() || request.has_rename() ||
                         request.has_set_attr();
  const int directories = request.queued().directories_size();
  if (kind_fits && (directories == 1 || directories == 2)) return Status::Ok();
  return {StatusCode::kInvalidArgument, "this request cannot be queued"};
}

void TrimCommit(const InodeAccess& access, proto::InodeCommit* commit) {
  if (access.session.rights.pinned) commit->clear_writers();  // the lease names the user
  if (commit->add_mode() != 0 && !access.ActsAsOwnerOf(commit->inode())) commit->clear_add_mode();
}

proto::Hello PermittedClaims(const InodeAccess& access, const proto::Hello& hello, proto::HelloReply* reply) {
  const auto allowed = [&](const proto::LeaseClaim& claim) {
    const bool writes = claim.mode() == proto::LEASE_WRITE;
    if (writes && access.leases.Writer(InodeId(claim.inode())) != access.session.id)
      return NeedsOfWriteLease(access, claim.inode(), /*truncates=*/false).ok();
    return access.Check(claim.inode(), Need::kSee).ok();
  };
  proto::Hello permitted;
  for (const proto::LeaseClaim& claim : hello.claims()) {
    if (allowed(claim)) {
      *permitted.add_claims() = claim;
    } else {
      reply->add_rejected_claims(claim.inode());
    }
  }
  for (const uint64_t inode : hello.open_inodes()) {
    if (access.Check(inode, Need::kOpen).ok()) permitted.add_open_inodes(inode);
  }
  for (const proto::FileLock& lock : hello.locks())
    *(NeedsOfLock(access, lock).ok() ? permitted.add_locks() : reply->add_lost_locks()) = lock;
  for (const uint64_t inode : hello.delegated_locks()) {
    if (access.Check(inode, Need::kWriteData).ok()) {
      permitted.add_delegated_locks(inode);
    } else {
      reply->add_lost_delegations(inode);
    }
  }
  return permitted;
}

}  // namespace cairn::master
