#include "master/requests/transaction_op.h"

#include <algorithm>
#include <utility>

#include "master/chunks/forgotten_writes.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/recover_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/log/space_guard.h"
#include "master/quota/credit_table.h"
#include "master/requests/read_only_rules.h"
#include "master/requests/refusal_log.h"
#include "master/requests/transaction_request.h"
#include "master/runtime/conversions.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/session_registry.h"
#include "master/state/records.h"
#include "master/state/tenants/metadata_allowance.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/objects.h"
#include "master/state/transactions/transactions.h"

namespace cairn::master {
namespace {

bool StepNeedsNoSpace(const proto::TransactionStep& step) {
  return IsPrecondition(step) || step.kind() == proto::TransactionStep::UNLINK ||
         step.kind() == proto::TransactionStep::RMDIR || step.kind() == proto::TransactionStep::TRIM ||
         step.kind() == proto::TransactionStep::PRUNE || step.kind() == proto::TransactionStep::REFUND;
}

Status CheckAttributesFit(const MetaReader& meta, const proto::CommitTransaction& commit,
                          const proto::TransactionReply& outcome) {
  uint64_t bytes = 0;
  for (const proto::TransactionStep& step : commit.steps()) {
    for (const proto::ObjectAttribute& attribute : step.attributes())
      bytes += attribute.has_value() ? attribute.ByteSizeLong() : 0;
  }
  if (bytes == 0) return Status::Ok();
  for (const uint64_t inode : outcome.resolved()) {
    if (InodeExists(meta, InodeId(inode)))
      CAIRN_RETURN_IF_ERROR(CheckMetadataFits(meta, QuotasOfInode(meta, InodeId(inode)), bytes));
  }
  return Status::Ok();
}

// By how much the command would raise the usage of each quota over `directories`. Changes nothing.
std::map<InodeId, QuotaAmount> QuotaGrowthOf(CommitPipeline& pipeline, proto::LogCommand& command,
                                             const std::vector<InodeId>& directories) {
  const auto used = [&](InodeId quota) {
    return LoadQuota(pipeline.reader(), quota).value_or(QuotaRecord()).used();
  };
  std::map<InodeId, QuotaAmount> before;
  for (const InodeId directory : directories) {
    for (const InodeId quota : QuotasOver(pipeline.reader(), directory)) before[quota] = used(quota);
  }
  std::map<InodeId, QuotaAmount> growth;
  if (before.empty()) return growth;
  pipeline.ApplyIf(command, [&](const ApplyResult&) {
    for (const auto& [quota, then] : before) {
      const QuotaAmount now = used(quota);
      growth[quota] = {now.bytes - std::min(now.bytes, then.bytes),
                       now.inodes - std::min(now.inodes, then.inodes)};
    }
    return false;
  });
  return growth;
}

}  // namespace

TransactionOp::TransactionOp(const MutationOp::Deps& deps, const RequestOp::Deps& base,
                             const InodeWaits::Deps& waits, SessionId asking, proto::Request request)
    : RequestOp(base, asking, std::move(request)),
      deps_(deps),
      forgotten_(waits.forgotten),
      call_(DecodeTransaction(request_)),
      waits_(waits, *this, wait_limit_),
      writers_(deps.quota, *this) {}

std::string TransactionOp::WaitReason() const {
  if (reply_) return "a transaction waits for the master's disk";
  return procedure_ != nullptr ? "a transaction waits for the confirmations of a delete"
                               : "a transaction waits for recalls";
}

Progress TransactionOp::Try() {
  if (reply_)
    return deps_.pipeline.durable_index() < reply_index_ ? Progress::kWaiting : Reply(*std::move(reply_));
  if (const Status allowed = CheckAllowed(); !allowed.ok()) return WaitOrFail(allowed);
  if (call_->has_commit() && WaitsForGrace(InodeId(call_->commit().root()))) return Progress::kWaiting;
  return call_->has_commit() ? Commit() : ReadVersion();
}

Status TransactionOp::CheckAllowed() const {
  CAIRN_RETURN_IF_ERROR(call_.status());
  CAIRN_RETURN_IF_ERROR(CheckTransactionsEnabled(deps_.meta));
  if (!call_->has_commit()) return Status::Ok();
  const uint64_t root = call_->commit().root();
  if (root != kRootInode.value() && !VolumeById(deps_.meta, root))
    return {StatusCode::kNotFound, "the transaction's volume does not exist; see `cairn volume list`"};
  const auto& steps = call_->commit().steps();
  if (call_->commit().objects() ||
      std::ranges::any_of(steps, [](const auto& step) { return !step.content_tag().empty(); }))
    CAIRN_RETURN_IF_ERROR(CheckObjectsEnabled(deps_.meta));
  if (!std::all_of(steps.begin(), steps.end(), IsPrecondition))
    CAIRN_RETURN_IF_ERROR(CheckInodeWritable(deps_.meta, root));
  return std::all_of(steps.begin(), steps.end(), StepNeedsNoSpace) ? Status::Ok()
                                                                   : deps_.space.MutationsAllowed();
}

Progress TransactionOp::ReadVersion() {
  const InodeId inode(call_->read_version().inode());
  const Result<proto::InodeRecord> record = LoadInode(Access().meta, inode);
  if (!record.ok()) return Fail(record.status());
  if (IsRegular(*record)) uses_[inode] = Use::kCompared;
  if (Status failure; !LeasesAreBack() || !FilesAreSettled(&failure)) return WaitOrFail(failure);
  proto::TransactionReply outcome;
  proto::InodeVersion* version = outcome.add_versions();
  version->set_inode(inode.value());
  version->set_generation(record->generation());
  version->set_nameless(record->nlink() == 0);
  proto::Reply reply;
  reply.set_transaction(outcome.SerializeAsString());
  return call_->read_version().durable() ? ReplyWhenDurable(std::move(reply)) : Reply(std::move(reply));
}

Progress TransactionOp::Commit() {
  if (procedure_ != nullptr && procedure_->state() == DeleteProcedure::State::kRefused) {
    const Status refusal = procedure_->refusal();
    for (const InodeId victim : victims_) deps_.refusals.RememberRefusal(victim, refusal);
    procedure_.reset();
    return WaitOrFail(refusal);
  }
  if (!LeasesAreBack()) return WaitOrFail(Status::Ok());  // saves a preview for each answer to a recall
  proto::LogCommand command = BuildCommand();
  ApplyResult preview = deps_.pipeline.Preview(command);
  if (preview.repeated) {
    Abandon();
    return ReplyWhenDurable(std::move(preview.reply));
  }
  // Generations only grow, so no recall can turn a conflict into a match.
  if (!preview.ok()) return WaitOrFail(FromProto(preview.reply.status()));
  proto::TransactionReply outcome;
  const bool decoded = outcome.ParseFromString(preview.reply.transaction());
  CAIRN_CHECK(decoded, "the state machine's reply to a transaction cannot be decoded");
  const Effects& effects = preview.effects;
  if (procedure_ != nullptr && !procedure_->Matches(effects)) {
    if (!effects.cuts.empty()) wait_limit_.Restart();
    Abandon();
    deps_.scheduler.Wake(id);  // for an epoch above that of the abort
    return WaitOrFail(Status::Ok());
  }
  NoteUses(effects, outcome);
  Status failure;
  const bool ready = LeasesAreBack() && FilesAreSettled(&failure) &&
                     SharedChunksAreDecided(outcome, &failure) &&
                     FitsQuotas(command, effects, outcome, &failure) && DeleteIsPrepared(effects, &failure);
  return ready ? Apply(command) : WaitOrFail(failure);
}

proto::LogCommand TransactionOp::BuildCommand() {
  if (command_.empty()) {
    proto::TransactionCmd transaction;
    *transaction.mutable_commit() = call_->commit();
    for (const proto::TransactionStep& step : call_->commit().steps()) {
      using Step = proto::TransactionStep;
      const bool creates = step.kind() == Step::PUT || step.kind() == Step::MKDIR ||
                           step.kind() == Step::SYMLINK || step.kind() == Step::ENSURE_DIRECTORY;
      transaction.add_new_inodes(creates ? deps_.ids.NextInode().value() : 0);
    }
    command_ = transaction.SerializeAsString();
  }
  proto::LogCommand command = NewCommand();
  command.set_transaction(command_);
  command.set_new_epoch(deps_.ids.NextEpoch().value());
  return command;
}

void TransactionOp::NoteUses(const Effects& effects, const proto::TransactionReply& outcome) {
  uses_.clear();
  for (const uint64_t inode : outcome.compared()) uses_[InodeId(inode)] = Use::kCompared;
  for (const InodeId inode : effects.directories) uses_[inode] = Use::kChanged;
  for (const InodeId inode : effects.inodes) uses_[inode] = Use::kChanged;
  for (const InodeId inode : effects.last_name_gone) uses_[inode] = Use::kDeleted;
  compared_ = {outcome.compared().begin(), outcome.compared().end()};
}

// The sender's too: it does not know what its paths lead to, so it could not correct its own cache.
bool TransactionOp::LeasesAreBack() {
  if (!rules().Hold(ServiceRule::kTransactionRecalls)) return true;
  bool back = true;
  for (const auto& [inode, use] : uses_) {
    const LeaseMode leave = use == Use::kCompared ? LeaseMode::kRead : LeaseMode::kNone;
    back &= deps_.broker.OthersAtMost(inode, SessionId(), leave, use == Use::kDeleted, id);
  }
  return back;
}

bool TransactionOp::FilesAreSettled(Status* failure) {
  for (const auto& [inode, use] : uses_) {
    const bool compared = use == Use::kCompared || compared_.contains(inode.value());
    // A recovery that lacks space must not keep anybody from freeing some.
    if (use == Use::kDeleted && !compared && deps_.recoveries.EndWithoutRoom(inode)) continue;
    if (!waits_.Available(inode, failure)) return false;
    if (compared && !waits_.Decided(inode, forgotten_.About(inode), failure)) return false;
  }
  return true;
}

// Writes that the log has lost would change the object too when they come to light.
bool TransactionOp::SharedChunksAreDecided(const proto::TransactionReply& outcome, Status* failure) {
  if (outcome.shared_chunks().empty() || forgotten_.Settled()) return true;
  const std::vector<ChunkId> chunks(outcome.shared_chunks().begin(), outcome.shared_chunks().end());
  return waits_.Decided(InodeId(outcome.compared(0)), forgotten_.AboutSharing(chunks), failure);
}

bool TransactionOp::FitsQuotas(proto::LogCommand& command, const Effects& effects,
                               const proto::TransactionReply& outcome, Status* failure) {
  CreditTable& credits = deps_.quota.credits;
  if (!credits.any_quota()) return true;
  for (const uint64_t top : outcome.entering()) {
    if (settled_.emplace(top).second) writers_.AddTree(InodeId(top));
  }
  if (!writers_.Done()) return false;
  *failure = CheckAttributesFit(deps_.meta, call_->commit(), outcome);
  if (!failure->ok()) return false;
  for (const auto& [quota, growth] : QuotaGrowthOf(deps_.pipeline, command, effects.directories)) {
    if (growth.inodes > 0)
      *failure = CheckMetadataFits(deps_.meta, {quota}, growth.inodes * kMetadataRowBytes);
    if (!failure->ok()) return false;
    if (growth.bytes > 0 && credits.Uncertain({quota})) {
      WakeAfter(kBusyNanos);
      return false;
    }
    const bool bytes_fit = growth.bytes <= credits.RoomIn({quota}).bytes;
    if (!bytes_fit && settled_.insert(quota).second) {  // writers may hold credit that they do not need
      writers_.Add(credits.WrittenBelow(quota));
      deps_.scheduler.Wake(id);
      return false;
    }
    if (bytes_fit && growth.inodes <= LoadQuota(deps_.meta, quota).value_or(QuotaRecord()).left().inodes)
      continue;
    *failure = credits.Refuse(quota);
    return false;
  }
  return true;
}

bool TransactionOp::DeleteIsPrepared(const Effects& effects, Status* failure) {
  if (effects.chunks_deleting.empty() && effects.cuts.empty()) return true;
  if (procedure_ != nullptr) return procedure_->state() == DeleteProcedure::State::kReady;
  *failure = StartDelete(effects);
  return false;
}

Status TransactionOp::StartDelete(const Effects& effects) {
  if (std::ranges::any_of(effects.cuts, [this](InodeId file) { return deps_.deletes.Paging(file); })) {
    WakeAfter(kBusyNanos);
    return Status::Ok();
  }
  for (const ChunkId chunk : effects.chunks_deleting) {
    if (deps_.deletes.MayStart(chunk) && deps_.reconfigurations.YieldsToDelete(chunk)) continue;
    if (held_up_since_ns_ == 0) held_up_since_ns_ = deps_.time.now();
    if (deps_.time.now() >= wait_limit_.Deadline(held_up_since_ns_)) {
      return {StatusCode::kNoQuorum, "delete refused, the file stays whole: chunk " + ToString(chunk) +
                                         " is busy; see `cairn chunk explain`"};
    }
    WakeAfter(kBusyNanos);
    return Status::Ok();
  }
  victims_ = effects.last_name_gone;
  for (const InodeId victim : victims_) {
    if (!deps_.scheduler.inodes().LockedByOther(victim, id)) deps_.scheduler.inodes().Lock(victim, id);
  }
  procedure_ = deps_.deletes.StartFor(effects, wait_limit_.LeftNanos(deps_.time.now()), id);
  if (procedure_->state() != DeleteProcedure::State::kPreparing) deps_.scheduler.Wake(id);
  return Status::Ok();
}

Progress TransactionOp::Apply(proto::LogCommand& command) {
  command.set_all_tombstoned(procedure_ != nullptr && procedure_->all_tombstoned());
  ApplyResult result = deps_.pipeline.Apply(command);
  if (procedure_ != nullptr && result.ok()) std::exchange(procedure_, nullptr)->Committed();
  Abandon();
  for (const auto& [inode, use] : uses_) deps_.scheduler.WakeInode(inode);
  return ReplyWhenDurable(std::move(result.reply));
}

Progress TransactionOp::WaitOrFail(const Status& failure) {
  if (failure.ok()) {
    // Queueing at all of them keeps those that are free from being leased again.
    for (const auto& [inode, use] : uses_) deps_.scheduler.inodes().Wait(inode, id);
    return Progress::kWaiting;
  }
  Abandon();
  return Fail(failure);
}

Progress TransactionOp::ReplyWhenDurable(proto::Reply reply) {
  reply_index_ =
      deps_.pipeline.has_uncommitted() ? deps_.pipeline.log_index() : deps_.pipeline.committed_index();
  if (deps_.pipeline.durable_index() >= reply_index_) return Reply(std::move(reply));
  reply_ = std::move(reply);
  deps_.pipeline.WhenDurable(reply_index_, deps_.scheduler.Waker(id));
  return Progress::kWaiting;
}

void TransactionOp::Abandon() {
  if (procedure_ != nullptr) std::exchange(procedure_, nullptr)->Refuse();
  for (const InodeId victim : std::exchange(victims_, {})) {
    deps_.scheduler.inodes().Unlock(victim, id);
    deps_.scheduler.WakeInode(victim);
  }
}

}  // namespace cairn::master
