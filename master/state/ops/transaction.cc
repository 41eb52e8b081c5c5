// The steps of a transaction: each resolves its paths, then runs the ordinary operation.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/features.h"
#include "common/object_names.h"
#include "common/transaction_limits.h"
#include "master/state/chunk_queries.h"
#include "master/state/effects.h"
#include "master/state/feed/feed_capture.h"
#include "master/state/ops/ops.h"
#include "master/state/ops/queue_steps.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/state/transactions/objects.h"
#include "master/state/transactions/transactions.h"
#include "master/store/feature_level.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::master {
namespace {

class StepApplier {
 public:
  StepApplier(Context& c, PathWalker& walker, const proto::TransactionStep& step,
              proto::TransactionReply* reply)
      : c_(c), walker_(walker), step_(step), reply_(*reply) {}

  // What the step made, moved or compared; otherwise none.
  Result<InodeId> Apply() {
    if (std::max(step_.path().size(), step_.argument().size()) > kMaxTransactionPathBytes)
      return Status(StatusCode::kNameTooLong,
                    "a path has at most " + std::to_string(kMaxTransactionPathBytes) + " bytes");
    switch (step_.kind()) {
      case Step::REQUIRE_ABSENT:
        return RequireAbsent();
      case Step::REQUIRE_INODE:
      case Step::REQUIRE_VERSION:
        return RequireSame();
      case Step::PUT:
        return Put();
      case Step::MKDIR:
        return Mkdir();
      case Step::SYMLINK:
        return Symlink();
      case Step::LINK:
      case Step::RENAME:
        return GiveName();
      case Step::UNLINK:
        return Unlink();
      case Step::RMDIR:
        return Rmdir();
      case Step::ADVANCE:
      case Step::TRIM:
        return ChangeQueue();
      case Step::ENSURE_DIRECTORY:
        return EnsureDirectory();
      case Step::SET_ATTRIBUTES:
        return SetAttributes();
      case Step::PRUNE:
        return Prune();
      case Step::SHARE:
      case Step::REFUND:
        return UseParts();
      case Step::SET_QUOTA:
        return Limit();
      default:
        return Status(StatusCode::kNotSupported, "this master does not know the operation; upgrade it");
    }
  }

 private:
  using Step = proto::TransactionStep;
  using Last = PathWalker::Last;

  // For preconditions, a missing directory is a missing file.
  Result<WalkedPath> Probe(Last last) {
    Result<WalkedPath> found = walker_.Walk(step_.path(), last);
    if (found.code() == StatusCode::kNotFound) return WalkedPath();
    return found;
  }

  Result<WalkedPath> Entry(const std::string& path, Last last = Last::kItself) {
    CAIRN_ASSIGN_OR_RETURN(WalkedPath found, walker_.Walk(path, last));
    if (!found.parent)
      return Status(StatusCode::kInvalidArgument, "the path is the root of a volume, or ends in . or ..");
    reply_.add_resolved(found.parent.value());
    reply_.add_resolved(found.inode.value());
    return found;
  }

  Result<WalkedPath> FileEntry(const std::string& path, Last last = Last::kItself) {
    if (path.ends_with('/'))
      return Status(StatusCode::kNotDirectory, "only the path of a directory may end in /");
    return Entry(path, last);
  }

  Result<InodeId> RequireAbsent() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath found, Probe(Last::kItself));
    if (found.inode) return Status(StatusCode::kConflict, "it exists");
    return InodeId();
  }

  Result<InodeId> RequireSame() {
    const InodeId wanted(step_.inode());
    CAIRN_ASSIGN_OR_RETURN(WalkedPath found, Probe(Last::kItself));
    if (found.inode != wanted && found.record.type() == proto::SYMLINK) {
      // Wherever else the link leads, it is not to the file required.
      Result<WalkedPath> target = Probe(Last::kFollow);
      if (target.code() == StatusCode::kNeedGroups) return target.status();
      if (target.ok() && target->inode) found = *std::move(target);
    }
    if (!found.inode) return Status(StatusCode::kConflict, "it does not exist");
    const bool compares = step_.kind() == Step::REQUIRE_VERSION;
    if (found.inode != wanted || (compares && found.record.generation() != step_.generation())) {
      return Status(
          StatusCode::kConflict,
          std::string(found.inode == wanted ? "it has changed" : "it was replaced") + "; read it again");
    }
    if (compares && IsRegular(found.record)) reply_.add_compared(wanted.value());
    return wanted;
  }

  Result<InodeId> Put() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, FileEntry(step_.path(), Last::kFollow));
    CAIRN_RETURN_IF_ERROR(PublishPutFile(c_, InodeId(step_.inode()), place, step_.mode()));
    if (!step_.content_tag().empty()) CAIRN_RETURN_IF_ERROR(TagObject(c_, step_));
    return InodeId(step_.inode());
  }

  template <typename Op>
  static Op OpAt(const WalkedPath& place) {
    Op op;
    op.set_parent(place.parent.value());
    op.set_name(place.name);
    return op;
  }

  Result<InodeId> Mkdir() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, Entry(step_.path()));
    auto op = OpAt<proto::MkdirOp>(place);
    op.set_mode(step_.mode());
    CAIRN_RETURN_IF_ERROR(ApplyMkdir(c_, op));
    return InodeId(c_.reply().entry().attr().inode());
  }

  Result<InodeId> Symlink() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, FileEntry(step_.path()));
    auto op = OpAt<proto::SymlinkOp>(place);
    op.set_target(step_.argument());
    CAIRN_RETURN_IF_ERROR(ApplySymlink(c_, op));
    return InodeId(c_.reply().entry().attr().inode());
  }

  Result<InodeId> GiveName() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath from, Entry(step_.path()));
    if (!from.inode) return Status(StatusCode::kNotFound, "no entry '" + from.name + "'");
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath to,
                           IsDirectory(from.record) ? Entry(step_.argument()) : FileEntry(step_.argument()));
    const std::vector<InodeId> quotas = QuotasOver(c_.txn(), from.parent);
    if (std::ranges::any_of(QuotasOver(c_.txn(), to.parent),
                            [&](InodeId quota) { return !std::ranges::contains(quotas, quota); }))
      reply_.add_entering(from.inode.value());
    CAIRN_RETURN_IF_ERROR(step_.kind() == Step::LINK ? Link(from, to) : Move(from, to));
    return from.inode;
  }

  Status Link(const WalkedPath& from, const WalkedPath& to) {
    proto::LinkOp op;
    op.set_inode(from.inode.value());
    op.set_new_parent(to.parent.value());
    op.set_new_name(to.name);
    return ApplyLink(c_, op);
  }

  Status Move(const WalkedPath& from, const WalkedPath& to) {
    auto op = OpAt<proto::RenameOp>(from);
    op.set_new_parent(to.parent.value());
    op.set_new_name(to.name);
    op.set_target_open_here(HeldByCaller(c_, to.inode));
    return ApplyRename(c_, op);
  }

  Result<InodeId> Unlink() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, Entry(step_.path()));
    // Exact in the preview that follows the recalls.
    if (step_.unless_open() && !HoldersOf(c_.txn(), place.inode).empty())
      return Status(StatusCode::kConflict, "it is open");
    auto op = OpAt<proto::UnlinkOp>(place);
    op.set_open_here(HeldByCaller(c_, place.inode));
    CAIRN_RETURN_IF_ERROR(ApplyUnlink(c_, op));
    return InodeId();
  }

  Result<InodeId> Rmdir() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, Entry(step_.path()));
    CAIRN_RETURN_IF_ERROR(ApplyRmdir(c_, OpAt<proto::RmdirOp>(place)));
    return InodeId();
  }

  Result<InodeId> EnsureDirectory() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, walker_.Walk(step_.path() + "/", Last::kItself));
    if (place.inode) return place.inode;
    CAIRN_ASSIGN_OR_RETURN(const InodeId made, Mkdir());
    CAIRN_RETURN_IF_ERROR(ApplyObjectAttributes(c_, made, step_));
    return made;
  }

  Result<InodeId> SetAttributes() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, Entry(step_.path()));
    if (!place.inode) return Status(StatusCode::kNotFound, "no entry '" + place.name + "'");
    CAIRN_RETURN_IF_ERROR(ApplyObjectAttributes(c_, place.inode, step_));
    return place.inode;
  }

  Result<InodeId> Prune() {
    const Result<WalkedPath> place = walker_.Walk(step_.path(), Last::kItself);
    return place.ok() && place->parent && MayPrune(c_, *place) ? Rmdir() : InodeId();
  }

  Result<InodeId> Limit() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, Entry(step_.path()));
    if (!place.inode) return Status(StatusCode::kNotFound, "no entry '" + place.name + "'");
    CAIRN_RETURN_IF_ERROR(SetQuota(&c_.txn(), place.inode, step_.offset(), step_.from_offset()));
    return place.inode;
  }

  Result<InodeId> UseParts() {
    if (FeatureLevel(c_.txn()) < kScaleFeatureLevel)
      return Status(StatusCode::kNotSupported,
                    "this needs feature level 10: run `cairn feature-level raise`");
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, Entry(step_.path()));
    if (!place.inode) return Status(StatusCode::kNotFound, "no entry '" + place.name + "'");
    CAIRN_RETURN_IF_ERROR(step_.kind() == Step::SHARE ? SharePart(c_, place, step_, &reply_)
                                                      : RefundParts(c_, place.inode, InodeId(step_.inode())));
    return InodeId();
  }

  Result<InodeId> ChangeQueue() {
    CAIRN_ASSIGN_OR_RETURN(const WalkedPath place, FileEntry(step_.path(), Last::kFollow));
    if (!place.inode) return Status(StatusCode::kNotFound, "no entry '" + place.name + "'");
    if (step_.inode() != 0 && step_.inode() != place.inode.value())
      return Status(StatusCode::kConflict, "it was replaced; open it again");
    CAIRN_RETURN_IF_ERROR(ApplyQueueStep(c_, place.inode, step_));
    reply_.add_compared(place.inode.value());
    return place.inode;
  }

  Context& c_;
  PathWalker& walker_;
  const Step& step_;
  proto::TransactionReply& reply_;
};

}  // namespace

Status CheckTransactionsEnabled(const MetaReader& reader) {
  if (FeatureLevel(reader) >= kLibraryFeatureLevel) return Status::Ok();
  return {StatusCode::kNotSupported, "transactions need feature level " +
                                         std::to_string(kLibraryFeatureLevel) +
                                         ": run `cairn feature-level raise`"};
}

Status ApplyTransaction(Context& c, const std::string& serialized) {
  proto::TransactionCmd command;
  if (!command.ParseFromString(serialized) || command.new_inodes_size() != command.commit().steps_size())
    return {StatusCode::kMalformed, "the transaction cannot be decoded"};
  PathWalker walker(
      c.txn(), c.caller(), InodeId(command.commit().root()),
      command.commit().objects() ? PathWalker::Links::kNeverFollow : PathWalker::Links::kFollow);
  proto::LogCommand single = c.command();
  single.clear_transaction();
  // The steps share one slice.
  if (const auto steps = static_cast<uint32_t>(command.commit().steps_size()); steps > 0)
    single.set_slice_chunks((single.slice_chunks() + steps - 1) / steps);
  proto::TransactionReply reply;
  for (int index = 0; index < command.commit().steps_size(); ++index) {
    single.set_new_inode(command.new_inodes(index));
    ApplyResult result;
    Context step(single, &c.txn(), &result, c.preview());
    step.set_of_gateway(command.commit().objects());
    c.txn().SetSavepoint();
    const Result<InodeId> subject = StepApplier(step, walker, command.commit().steps(index), &reply).Apply();
    if (subject.ok()) RecordFeedChanges(step);
    c.txn().DropSavepoint();
    if (!subject.ok())
      return {
          subject.code(), subject.status().message(), {Cause::kStepFailed, static_cast<uint32_t>(index + 1)}};
    reply.add_versions()->set_inode(subject->value());
    AppendEffects(std::move(result.effects), &c.effects());
  }
  for (proto::InodeVersion& version : *reply.mutable_versions()) {
    const auto record = InodeRecordOf(c.txn(), InodeId(version.inode()));
    if (record && record->nlink() > 0) {
      version.set_generation(record->generation());
    } else {
      version.Clear();
    }
  }
  c.reply().set_transaction(reply.SerializeAsString());
  return Status::Ok();
}

}  // namespace cairn::master
