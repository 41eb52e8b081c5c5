#include "common/requests/request_traits.h"

#include <unistd.h>

#include "proto/cairn/session.pb.h"

namespace cairn {
namespace {

RequestTarget Inode(uint64_t inode) { return {.inode = inode}; }
RequestTarget Of(const auto& op) { return Inode(op.inode()); }
RequestTarget OldName(const auto& op) { return {.inode = op.parent(), .name = &op.name()}; }
RequestTarget NewName(const auto& op) { return {.inode = op.parent(), .name = &op.name(), .new_name = true}; }
RequestTarget NewLink(const auto& op) {
  return {.inode = op.new_parent(), .name = &op.new_name(), .new_name = true};
}
RequestTargets BothNames(const proto::RenameOp& op) {
  return {OldName(op), {.inode = op.new_parent(), .name = &op.new_name()}};
}

}  // namespace

// A request without a row is a compile error, even if somebody adds a default.
#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wswitch"
#pragma GCC diagnostic error "-Wswitch-enum"

RequestTraits TraitsOf(const proto::Request& r) {
  using Op = proto::Request;
  using enum RequestTraits::Handler;
  using enum RequestTraits::SessionLoss;
  using enum RequestTraits::Right;
  using enum RequestTraits::ReadOnly;
  using enum RequestTraits::Flag;
  constexpr int kMutates = kStored | kMetered;
  constexpr int kCached = kMetered | kSparedByLease;

  // Columns: handler, session loss, right, read-only, targets, flags.
  switch (r.op_case()) {
    // Reads.
    case Op::kLookup:
      return {kReadOp, kResend, kSee, kAllowed, Inode(r.lookup().parent()), kCached};
    case Op::kGetAttr:
      return {kReadOp, kResend, kSee, kAllowed, Of(r.get_attr()), kCached};
    case Op::kReadDir:
      return {kReadOp, kResend, kOwnRule, kAllowed, Of(r.read_dir()), kCached};
    case Op::kReadLink:
      return {kReadOp, kResend, kSee, kAllowed, Of(r.read_link()), kCached};
    case Op::kGetXattr:
      return {kReadOp, kResend, kRead, kAllowed, Of(r.get_xattr()), kCached};
    case Op::kListXattr:
      return {kReadOp, kResend, kRead, kAllowed, Of(r.list_xattr()), kCached};
    case Op::kStatFs:
      return {kReadOp, kResend, kOwnRule, kAllowed, Of(r.stat_fs()), kMetered};
    case Op::kLayout:
      return {kReadOp, kResend, kOpen, kAllowed, Of(r.layout()), kGated | kReturnsLease};
    case Op::kGetPolicy:
      return {kReadOp, kResend, kSee, kAllowed, Of(r.get_policy()), kMetered};
    case Op::kBandwidth:
      return {kReadOp, kResend, kOwnRule, kAllowed, Of(r.bandwidth()), kMetered};
    case Op::kCheckWithin: {
      const RequestTargets targets{Of(r.check_within()), Inode(r.check_within().directory())};
      return {kReadOp, kResend, kSee, kAllowed, targets, kMetered};
    }
    case Op::kAccess:
      if ((r.access().mask() & W_OK) == 0) return {kReadOp, kResend, kSee, kAllowed, Of(r.access()), kCached};
      return {kReadOp, kResend, kChange, kRefused, Of(r.access()), kCached};
    case Op::kUsage:
      return {kUsageOp, kResend, kSee, kAllowed, Of(r.usage()), kMetered};
    case Op::kTrashList:  // the reply is filtered
      return {kReadOp, kResend, kNoRight, kAllowed, {}, 0};
    case Op::kCapabilities:  // the reply is filtered
      return {kInline, kResend, kNoRight, kAllowed, {}, 0};

    // Changes of names and attributes.
    case Op::kCreate:
      return {kMutationOp, kInDoubt, kChange, kRefused, NewName(r.create()), kMutates | kCreatesInode};
    case Op::kMkdir:
      return {kMutationOp, kInDoubt, kChange, kRefused, NewName(r.mkdir()), kMutates | kCreatesInode};
    case Op::kMknod:
      return {kMutationOp, kInDoubt, kChange, kRefused, NewName(r.mknod()), kMutates | kCreatesInode};
    case Op::kSymlink:
      return {kMutationOp, kInDoubt, kChange, kRefused, NewName(r.symlink()), kMutates | kCreatesInode};
    case Op::kLink:
      return {kMutationOp, kInDoubt, kOwnRule, kRefused, {NewLink(r.link()), Of(r.link())}, kMutates};
    case Op::kUnlink:
      return {kMutationOp, kInDoubt, kChange, kRefused, OldName(r.unlink()), kMutates | kFreesSpace};
    case Op::kRmdir:
      return {kMutationOp, kInDoubt, kChange, kRefused, OldName(r.rmdir()), kMutates | kFreesSpace};
    case Op::kRename:
      return {kMutationOp, kInDoubt, kChange, kRefused, BothNames(r.rename()), kMutates};
    case Op::kSetAttr: {
      const int flags = kMutates | kDirtiesSubject | kSparedByLease |
                        (r.set_attr().has_size() ? kFreesSpace | kReturnsLease : 0);
      return {kMutationOp, kInDoubt, kOwnRule, kRefused, Of(r.set_attr()), flags};
    }
    case Op::kSetXattr:
      return {kMutationOp, kInDoubt, kChange, kRefused, Of(r.set_xattr()), kMutates | kDirtiesSubject};
    case Op::kRemoveXattr: {
      const int flags = kMutates | kDirtiesSubject | kFreesSpace;
      return {kMutationOp, kInDoubt, kChange, kRefused, Of(r.remove_xattr()), flags};
    }
    case Op::kSetPolicy:  // a mirror has policies of its own
      return {kMutationOp, kInDoubt, kOwnRule, kRefusedInSnapshots, Of(r.set_policy()), kStored | kGated};
    case Op::kUndelete:
      return {kMutationOp, kInDoubt, kOwnRule, kRefused, {Of(r.undelete()), NewLink(r.undelete())}, kMutates};
    case Op::kTrashPurge:  // the trash is not part of a volume's tree
      return {kMutationOp, kInDoubt, kOwnRule, kAllowed, {}, kStored | kFreesSpace};
    case Op::kAccessed:  // a batch mixes volumes; in a new session it would come too late
      return {kWriterOp, kLeaseLost, kOwnRule, kAllowed, {}, kStored};

    // Leases. A writer may finish its work in a volume that has become read-only.
    case Op::kLease: {
      const auto read_only = r.lease().mode() == proto::LEASE_WRITE ? kRefused : kAllowed;
      const auto loss = r.lease().truncate_to_zero() || r.lease().shrink_to() != 0 ? kInDoubt : kLeaseLost;
      return {kLeaseOp, loss, kOwnRule, read_only, Of(r.lease()), kCached | kDirtiesSubject};
    }
    case Op::kAnnounce: {
      const int flags = kStored | kPipelined | kDirtiesSubject;
      return {kMutationOp, kLeaseLost, kWriteData, kAllowed, Of(r.announce()), flags};
    }
    case Op::kWriteBack:
      return {kWriterOp, kLeaseLost, kOwnRule, kAllowed, {}, kStored | kPipelined};
    case Op::kChunkTrouble:
      return {kTroubleOp, kLeaseLost, kOwnRule, kAllowed, {}, kPipelined};
    case Op::kCredit:
      return {kCreditOp, kLeaseLost, kWriteData, kAllowed, Of(r.credit()), 0};

    // These concern only what the session itself holds.
    case Op::kRelease:
      return {kWriterOp, kLeaseLost, kNoRight, kAllowed, {}, kReturnsLease};
    case Op::kCloseOrphans:
      return {kWriterOp, kLeaseLost, kNoRight, kAllowed, {}, kStored | kReturnsLease};
    case Op::kSync:
      return {kWriterOp, kResend, kNoRight, kAllowed, {}, kReturnsLease};
    case Op::kCancelLock:
    case Op::kReturnLocks:
      return {kLockOp, kResend, kNoRight, kAllowed, {}, 0};

    // A new session begins without file locks, and asks for them as the old one did.
    case Op::kLock:
      return {kLockOp, kResend, kOwnRule, kAllowed, Of(r.lock().lock()), 0};
    case Op::kTestLock:
      return {kLockOp, kResend, kOpen, kAllowed, Of(r.test_lock().lock()), 0};

    // Encoded requests, whose targets are known once the master has decoded them.
    case Op::kSnapshot:
      return {kSnapshotOp, kInDoubt, kOwnRule, kHandlerDecides, {}, 0};
    case Op::kTransaction:
      return {kTransactionOp, kInDoubt, kOwnRule, kHandlerDecides, {}, kMutates};
    case Op::kFeed:  // the operation checks the path at every step
      return {kFeedOp, kInDoubt, kNoRight, kAllowed, {}, kMetered};
    case Op::kObjects:  // the operation checks the volume
      return {kObjectOp, kResend, kNoRight, kAllowed, {}, kMetered};
    case Op::kRollbacks:
      return {kRollbacksOp, kResend, kSee, kAllowed, Of(r.rollbacks()), kMetered};
    case Op::kCompare:  // the operation checks the file
      return {kCompareOp, kResend, kNoRight, kAllowed, {}, kMetered};

    case Op::OP_NOT_SET:
      break;
  }
  return {};
}

#pragma GCC diagnostic pop

}  // namespace cairn
