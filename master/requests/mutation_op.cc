#include "master/requests/mutation_op.h"

#include <algorithm>
#include <cstdio>  // RENAME_WHITEOUT
#include <utility>

#include "common/log.h"
#include "common/peer_errors.h"
#include "common/requests/request_traits.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/chunks/recover_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/log/space_guard.h"
#include "master/requests/delete_ahead.h"
#include "master/requests/refusal_log.h"
#include "master/requests/request_op.h"
#include "master/requests/size_changes.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/servers/cold_placement.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/feed/feed_log.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

std::vector<ChunkId> Sorted(std::vector<ChunkId> chunks) {
  std::sort(chunks.begin(), chunks.end());
  return chunks;
}

std::vector<InodeId> TouchedInodes(const Effects& effects) {
  std::vector<InodeId> touched = effects.inodes;
  for (InodeId inode : effects.directories) touched.push_back(inode);
  for (InodeId inode : effects.last_name_gone) touched.push_back(inode);
  for (const LeaseChange& granted : effects.leases_granted) touched.push_back(granted.inode);
  return touched;
}

bool Creates(const proto::Request& request) { return TraitsOf(request).Has(RequestTraits::kCreatesInode); }

bool LeavesWhiteout(const proto::Request& request) { return (request.rename().flags() & RENAME_WHITEOUT) != 0; }

bool RemovesNoFile(const MetaReader& reader, const proto::Request& request) {
  if (request.has_rename()) return !LoadDentry(reader, InodeId(request.rename().new_parent()), request.rename().new_name());
  return request.has_link() || request.has_set_xattr() || request.has_remove_xattr() || (request.has_set_attr() && !request.set_attr().has_size());
}

// Whether the feed would announce the file's size. Not for requests that the answer to a recall waits for.
bool AnnouncesSize(const MetaReader& reader, const proto::Request& request, InodeId inode) {
  const proto::SetAttrOp& op = request.set_attr();
  const bool plain = request.has_rename() || (RemovesNoFile(reader, request) && !op.has_mtime() && !op.mtime_now());
  // The recall of a new file waits for its queued attributes.
  if (!plain || !AnyFeedIsStored(reader) || (request.has_queued() && request.has_set_attr())) return false;
  const Result<proto::InodeRecord> record = LoadInode(reader, inode);
  return record.ok() && FeedOf(reader, record->volume());
}

// The directory whose snapshots may take over the name that the request frees; otherwise none.
InodeId FreesSnapshotsName(const MetaReader& reader, const proto::Request& request) {
  InodeId parent;
  if (MayNameSnapshots(request.unlink().name())) parent = InodeId(request.unlink().parent());
  if (MayNameSnapshots(request.rmdir().name())) parent = InodeId(request.rmdir().parent());
  if (MayNameSnapshots(request.rename().name())) parent = InodeId(request.rename().parent());
  return MayHoldSnapshots(reader, parent) ? parent : InodeId();
}

// A mount that gives up waiting for a truncation cuts its own view of the file, and sends the request again.
// After a refusal it would misnumber its writes to the chunks that it takes for gone, so its lease must end.
void EndLeaseIfCutAlready(const MutationOp::Deps& deps, const Operation& refused, InodeId inode) {
  deps.size_changes.Remove(refused.session, inode, refused.id);
  const std::optional<WriteLease> lease = WriteLeaseOf(deps.meta, inode);
  if (!lease || lease->vanished || lease->session != refused.session) return;
  if (!deps.size_changes.Pending(refused.session, inode)) return;
  proto::LogCommand command;
  command.set_session(refused.session.value());
  command.mutable_end_write_lease()->set_inode(inode.value());
  command.mutable_end_write_lease()->set_lease(lease->lease.value());
  deps.pipeline.Apply(command);
  deps.broker.LeaseReturned(inode, refused.session, lease->lease, LeaseMode::kNone);
  if (WriteLeaseOf(deps.meta, inode)) deps.recoveries.Ensure(inode);
}

}  // namespace

bool MutationOp::BuildCommand(proto::LogCommand* command) const {
  *command = NewCommand();
  switch (request_.op_case()) {
    case proto::Request::kCreate:
      *command->mutable_create() = request_.create();
      return true;
    case proto::Request::kMkdir:
      *command->mutable_mkdir() = request_.mkdir();
      return true;
    case proto::Request::kMknod:
      *command->mutable_mknod() = request_.mknod();
      return true;
    case proto::Request::kSymlink:
      *command->mutable_symlink() = request_.symlink();
      return true;
    case proto::Request::kLink:
      *command->mutable_link() = request_.link();
      return true;
    case proto::Request::kUnlink:
      *command->mutable_unlink() = request_.unlink();
      return true;
    case proto::Request::kRmdir:
      *command->mutable_rmdir() = request_.rmdir();
      return true;
    case proto::Request::kRename:
      *command->mutable_rename() = request_.rename();
      return true;
    case proto::Request::kSetAttr:
      *command->mutable_set_attr() = request_.set_attr();
      return true;
    case proto::Request::kSetXattr:
      *command->mutable_set_xattr() = request_.set_xattr();
      return true;
    case proto::Request::kRemoveXattr:
      *command->mutable_remove_xattr() = request_.remove_xattr();
      return true;
    case proto::Request::kAnnounce:
      *command->mutable_announce() = request_.announce();
      return true;
    case proto::Request::kSetPolicy:
      *command->mutable_set_policy() = request_.set_policy();
      return true;
    case proto::Request::kUndelete:
      *command->mutable_undelete() = request_.undelete();
      return true;
    case proto::Request::kTrashPurge:
      *command->mutable_trash_purge() = request_.trash_purge();
      return true;
    default:
      return false;
  }
}

// The holder of a write lease announces under it; nobody else can hold anything on that inode.
bool MutationOp::NeedsRecalls() const { return request_.op_case() != proto::Request::kAnnounce; }

// Allowed although the master's disk is nearly full: what makes room again.
bool MutationOp::FreesSpace() const { return TraitsOf(request_).Has(RequestTraits::kFreesSpace); }

InodeId MutationOp::ParentForPlacement() const {
  return request_.op_case() == proto::Request::kCreate ? InodeId(request_.create().parent()) : InodeId{};
}

std::string MutationOp::WaitReason() const {
  return procedure_ != nullptr ? "a delete waits for its confirmations" : "a change waits for recalls";
}

void MutationOp::UnlockVictims() {
  for (InodeId victim : victims_) {
    deps_.scheduler.inodes().Unlock(victim, id);
    deps_.scheduler.WakeInode(victim);
  }
  victims_.clear();
}

void MutationOp::Abandon() {
  if (procedure_ != nullptr) procedure_->Refuse();
  UnlockVictims();
}

bool MutationOp::Unimpeded(const Effects& effects, Status* failure) {
  const std::vector<InodeId> touched = TouchedInodes(effects);
  bool free = true;
  for (InodeId inode : touched) {
    if (!inode) continue;  // the one that the command makes
    const bool directory = std::ranges::contains(effects.directories, inode);
    const bool removes = request_.has_unlink() || request_.has_trash_purge() || std::ranges::contains(effects.last_name_gone, inode);
    if (removes && deps_.recoveries.EndWithoutRoom(inode)) continue;
    if (!directory && !waits_.Available(inode, failure)) {
      free = false;
      if (!failure->ok()) return false;
    }
  }
  if (!free) return false;
  std::erase_if(impeded_, [&touched](const auto& entry) { return !std::ranges::contains(touched, entry.first); });  // it leads to another file now
  for (InodeId inode : touched) {
    if (!inode) continue;
    if (!rules().Hold(ServiceRule::kMoveRecallsBoth) && inode.value() == request_.rename().new_parent() &&
        inode.value() != request_.rename().parent())
      continue;
    const bool deleting = std::ranges::contains(effects.last_name_gone, inode);
    if (deps_.broker.OthersAtMost(inode, session, LeaseMode::kNone, deleting, id)) continue;
    free = false;
    impeded_[inode] = deleting;
  }
  if (!free && StillImpeded()) return false;
  // The size on record lags behind the sender's own writes.
  return std::ranges::all_of(effects.inodes, [&](InodeId inode) {
    return std::ranges::contains(effects.last_name_gone, inode) || !AnnouncesSize(deps_.meta, request_, inode) ||
           deps_.broker.OthersAtMost(inode, SessionId(), LeaseMode::kRead, false, id);
  });
}

// Whether others have not given back yet what was in the way. It waits at all of these: who reads there all the time would have the one again
// when the other is given back.
bool MutationOp::StillImpeded() {
  bool impeded = false;
  for (const auto& [inode, deleting] : impeded_) impeded |= !deps_.broker.OthersAtMost(inode, session, LeaseMode::kNone, deleting, id);
  if (!impeded) return false;
  for (const auto& [inode, deleting] : impeded_) deps_.scheduler.inodes().Wait(inode, id);
  return true;
}

// The tombstones may be there already.
void MutationOp::TakePrepared(const Effects& effects) {
  if (procedure_ != nullptr || effects.chunks_deleting.empty() || effects.last_name_gone.size() != 1) return;
  const InodeId victim = effects.last_name_gone.front();
  if (deps_.scheduler.inodes().LockedByOther(victim, id)) return;
  procedure_ = deps_.delete_ahead.Take(victim, Sorted(effects.chunks_deleting));
  if (procedure_ == nullptr) return;
  procedure_->TakeOver(wait_limit_.LeftNanos(deps_.time.now()), id);
  victims_ = effects.last_name_gone;
  deps_.scheduler.inodes().Lock(victim, id);
}

std::string MutationOp::StartDelete(const Effects& effects) {
  for (InodeId file : effects.cuts) {
    if (deps_.deletes.Paging(file)) return "inode " + ToString(file) + " is being deleted";
  }
  for (ChunkId chunk : effects.chunks_deleting) {
    if (!deps_.deletes.MayStart(chunk)) return "chunk " + ToString(chunk) + " is being deleted";
    if (!deps_.reconfigurations.YieldsToDelete(chunk)) return "chunk " + ToString(chunk) + ": " + deps_.reconfigurations.Running(chunk)->WaitReason();
  }
  victims_ = effects.last_name_gone;
  for (InodeId victim : victims_) {
    if (!deps_.scheduler.inodes().LockedByOther(victim, id)) deps_.scheduler.inodes().Lock(victim, id);  // otherwise its recovery keeps others off
  }
  procedure_ = deps_.deletes.StartFor(effects, wait_limit_.LeftNanos(deps_.time.now()), id);
  if (procedure_->state() != DeleteProcedure::State::kPreparing) deps_.scheduler.Wake(id);
  return {};
}

Progress MutationOp::Step() {
  const Progress progress = RequestOp::Step();
  if (!request_.has_set_attr() || !request_.set_attr().has_size()) return progress;
  const InodeId inode(request_.set_attr().inode());
  if (progress == Progress::kWaiting) {
    deps_.size_changes.Add(session, inode, id);
  } else {
    deps_.size_changes.Remove(session, inode, id);
  }
  return progress;
}

Progress MutationOp::Try() {
  if (truncated_) return ReplyAfterCut();
  if (procedure_ != nullptr && procedure_->state() == DeleteProcedure::State::kRefused) {
    const Status refusal = procedure_->refusal();
    for (InodeId victim : victims_) deps_.refusals.RememberRefusal(victim, refusal);
    CAIRN_LOG(Warning, "session {}: {}", session.value(), refusal.message());
    UnlockVictims();
    return Fail(refusal);
  }
  if (procedure_ != nullptr && procedure_->state() == DeleteProcedure::State::kPreparing && !directories_.empty()) {
    // Each change in the directory comes by here; what became of the file is looked at when its chunks are prepared.
    for (InodeId directory : directories_) deps_.scheduler.inodes().Wait(directory, id);
    return Progress::kWaiting;
  }
  if (!FreesSpace()) {
    const Status allowed = deps_.space.MutationsAllowed();
    if (!allowed.ok()) {
      Abandon();
      return Fail(allowed);
    }
  }
  if (!impeded_.empty() && !deps_.sessions.InGrace(deps_.time.now()) && StillImpeded()) return Progress::kWaiting;
  const proto::AnnounceOp& announce = request_.announce();
  if (request_.has_announce()) {
    // The writer asked for a truncation before, and did not wait for the answer (its program was killed). It takes the chunks for gone: given
    // the old ones, it would number its mutations as those that they have already, and replicas would confirm them without storing anything.
    if (deps_.size_changes.Pending(session, InodeId(announce.inode())) || deps_.deletes.Paging(InodeId(announce.inode()))) {
      WakeAfter(kBusyNanos);
      return Progress::kWaiting;
    }
    if (Status failure; !waits_.RecordSettled(InodeId(announce.inode()), announce.first(), announce.count(), &failure))
      return failure.ok() ? Progress::kWaiting : Fail(failure);
  }
  if (request_.set_attr().has_size()) {
    // An earlier truncation that its caller gave up may still wait for a fork.
    const InodeId inode(request_.set_attr().inode());
    if (deps_.size_changes.PendingBefore(session, inode, id)) {
      WakeAfter(kBusyNanos);
      return Progress::kWaiting;
    }
    if (Status failure; !waits_.RecordSettled(inode, 0, 0, &failure)) return failure.ok() ? Progress::kWaiting : Fail(failure);
  }
  proto::LogCommand command;
  if (!BuildCommand(&command)) {
    return Fail(UnknownRequest());
  }
  // Without a lease the file is made all the same; who wants to write to it asks again, and is told why not.
  if (command.has_create() && command.create().want_write() && !deps_.broker.RoomForWriteLease(session).ok())
    command.mutable_create()->set_want_write(false);
  // Opening a chunk again and erasing deleted ones may need an epoch above every one before.
  command.set_new_epoch(deps_.ids.NextEpoch().value());
  if (!std::exchange(tried_at_once_, true) && !deps_.sessions.InGrace(deps_.time.now()) && quota_.PlainlyFits()) {
    std::optional<Progress> done;
    if (Creates(request_)) done = CreateAtOnce(command);
    if (request_.has_unlink()) done = UnlinkAtOnce(command);
    if (RemovesNoFile(deps_.meta, request_)) done = LeavesWhiteout(request_) ? CreateAtOnce(command) : ChangeAtOnce(command);
    if (done) return *done;
  }
  ApplyResult preview = deps_.pipeline.Preview(command);
  Status gave_up;
  if (!preview.repeated && opener_.WaitsForProcedure(preview.reply, &gave_up)) return Progress::kWaiting;
  if (!gave_up.ok()) return Fail(gave_up);
  if (!preview.ok() || preview.repeated) {
    if (procedure_ != nullptr) procedure_->Refuse();
    UnlockVictims();
    if (preview.repeated || preview.reply.status().code() == static_cast<uint32_t>(StatusCode::kNeedGroups)) {
      return Reply(std::move(preview.reply));
    }
    return Reply(deps_.pipeline.Apply(command).reply);  // stores the outcome for a repeat
  }
  for (const auto& [directory, before] : preview.effects.policies_changed) {
    if (const Status fits = CheckColdChange(before, preview.reply.policy(), deps_.servers); !fits.ok()) return Fail(fits);
  }
  if (Status failure; (rules().Hold(ServiceRule::kMoveFitsQuota) || !request_.has_rename()) && !quota_.Admit(&failure)) {
    if (failure.ok()) return Progress::kWaiting;
    Abandon();
    return Fail(failure);
  }
  if (NeedsRecalls()) {
    std::vector<InodeId> touched = TouchedInodes(preview.effects);
    std::erase(touched, InodeId());
    if (touched.empty()) touched.emplace_back(request_.create().parent());  // of a staged file; otherwise none, which waits
    if (std::ranges::any_of(touched, [this](InodeId inode) { return WaitsForGrace(inode); })) return Progress::kWaiting;
    TakePrepared(preview.effects);
    Status failure;
    if (!Unimpeded(preview.effects, &failure)) {
      if (failure.ok()) return Progress::kWaiting;
      Abandon();
      return Fail(failure);
    }
  }
  if (preview.effects.fork_needed.inode) {
    const Status forking = opener_.AwaitFork(preview.effects.fork_needed);
    if (forking.ok()) return Progress::kWaiting;
    if (request_.has_set_attr()) EndLeaseIfCutAlready(deps_, *this, preview.effects.fork_needed.inode);
    return Fail(forking);
  }
  // The writer itself is deleting the file. A new epoch would lift tombstones that the delete has counted.
  if (std::ranges::any_of(preview.effects.chunks_opened, [this](ChunkId chunk) { return !deps_.deletes.MayStart(chunk); })) {
    deps_.delete_ahead.GiveWay(InodeId(announce.inode()));
    WakeAfter(kBusyNanos);
    return Progress::kWaiting;
  }

  const bool removes =
      request_.op_case() == proto::Request::kUnlink || request_.op_case() == proto::Request::kRename;
  if (removes && procedure_ == nullptr && !(preview.effects.chunks_deleting.empty() && preview.effects.cuts.empty())) {
    if (const std::string why = StartDelete(preview.effects); !why.empty()) {
      if (held_up_since_ns_ == 0) held_up_since_ns_ = deps_.time.now();
      // A configuration may wait for its servers without end; whoever deletes must not.
      if (deps_.time.now() >= wait_limit_.Deadline(held_up_since_ns_))
        return Fail(Status(StatusCode::kNoQuorum, "delete refused, the file stays whole: " + why));
      WakeAfter(kBusyNanos);
      return Progress::kWaiting;
    }
  }
  if (procedure_ != nullptr) {
    if (procedure_->state() == DeleteProcedure::State::kPreparing) {
      // No optional leases on what changes with the commit, so that it need not recall again.
      directories_ = preview.effects.directories;
      for (InodeId directory : directories_) deps_.scheduler.inodes().Wait(directory, id);
      return Progress::kWaiting;
    }
    if (procedure_->state() == DeleteProcedure::State::kRefused) {
      deps_.scheduler.Wake(id);
      return Progress::kWaiting;
    }
    if (!procedure_->Matches(preview.effects)) {
      // The file got another name, was opened or replaced meanwhile: take the tombstones back and look again.
      procedure_->Refuse();
      procedure_.reset();
      if (!preview.effects.cuts.empty()) wait_limit_.Restart();
      UnlockVictims();
      deps_.scheduler.Wake(id);
      return Progress::kWaiting;
    }
  }
  return ApplyNow(preview.effects, std::move(command));
}

std::optional<Progress> MutationOp::CreateAtOnce(const proto::LogCommand& asked) {
  proto::LogCommand command = asked;
  if (command.has_create() && command.create().want_write()) {
    Effects first_chunk;
    first_chunk.placements_needed.push_back({});
    if (!opener_.AddPlacements(first_chunk, ParentForPlacement(), &command).ok()) return std::nullopt;
  }
  if (!command.queued()) command.set_new_inode(deps_.ids.NextInode().value());
  std::optional<ApplyResult> result = deps_.pipeline.ApplyIf(command, [&](const ApplyResult& outcome) {
    // A refusal goes on record without ids and places: brought back after a loss of power, it must not make what was refused.
    Status failure;
    return outcome.repeated || (outcome.ok() && Unimpeded(outcome.effects, &failure));
  });
  if (!result) return std::nullopt;
  if (result->repeated) return Reply(std::move(result->reply));
  return Applied(result->effects, *result);
}

std::optional<Progress> MutationOp::UnlinkAtOnce(proto::LogCommand& command) {
  const InodeId parent(request_.unlink().parent());
  const auto dentry = LoadDentry(deps_.meta, parent, request_.unlink().name());
  const InodeId victim(dentry ? dentry->inode() : 0);
  const DeleteProcedure* ready = deps_.delete_ahead.Ready(victim);
  if (ready == nullptr || deps_.scheduler.inodes().LockedByOther(victim, id)) return std::nullopt;
  std::optional<ApplyResult> result = deps_.pipeline.ApplyIf(command, [&](const ApplyResult& outcome) {
    if (!outcome.ok() || outcome.repeated || !ready->Matches(outcome.effects)) return false;
    return deps_.broker.OthersAtMost(parent, session, LeaseMode::kNone, false, id) && deps_.broker.OthersAtMost(victim, session, LeaseMode::kNone, true, id);
  });
  if (!result) return std::nullopt;
  deps_.delete_ahead.Take(victim, ready->chunks())->Committed();
  if (!request_.has_queued()) deps_.delete_ahead.OnUnlinked(session, parent, dentry->entry());
  return Applied(result->effects, *result);
}

std::optional<Progress> MutationOp::ChangeAtOnce(proto::LogCommand& command) {
  std::optional<ApplyResult> result = deps_.pipeline.ApplyIf(command, [&](const ApplyResult& outcome) {
    Status failure;
    return outcome.ok() && !outcome.repeated && Unimpeded(outcome.effects, &failure);
  });
  if (!result) return std::nullopt;
  return Applied(result->effects, *result);
}

Progress MutationOp::ApplyNow(const Effects& preview, proto::LogCommand command) {
  const Status placed = opener_.AddPlacements(preview, ParentForPlacement(), &command);
  if (!placed.ok()) return opener_.WaitsForServers(placed) ? Progress::kWaiting : Fail(placed);
  if (!command.queued() && (Creates(request_) || LeavesWhiteout(request_))) command.set_new_inode(deps_.ids.NextInode().value());
  const bool deletes = request_.has_unlink() && procedure_ != nullptr;
  const InodeId parent(request_.unlink().parent());
  const auto dentry = deletes ? LoadDentry(deps_.meta, parent, request_.unlink().name()) : std::nullopt;
  command.set_all_tombstoned(procedure_ != nullptr && procedure_->all_tombstoned());
  ApplyResult result = deps_.pipeline.Apply(command);
  if (procedure_ != nullptr) {
    if (result.ok()) {
      procedure_->Committed();
      if (dentry && !request_.has_queued()) deps_.delete_ahead.OnUnlinked(session, parent, dentry->entry());
    } else {
      procedure_->Refuse();
    }
  }
  UnlockVictims();
  if (!request_.has_set_attr() || result.effects.cuts.empty()) return Applied(preview, result);
  truncated_ = std::move(result.reply);
  return ReplyAfterCut();
}

// By then the space counts as free, for stat and for quotas.
Progress MutationOp::ReplyAfterCut() {
  const InodeId inode(request_.set_attr().inode());
  if (waits_.AwaitsCut(inode)) return Progress::kWaiting;
  if (const auto now = Attributes(deps_.meta, inode); now.ok()) truncated_->mutable_entry()->mutable_attr()->set_blocks_512(now->blocks_512());
  return Reply(*std::move(truncated_));
}

Progress MutationOp::Applied(const Effects& touched, ApplyResult& result) {
  for (InodeId directory : touched.directories) deps_.scheduler.WakeInode(directory);
  for (InodeId inode : touched.inodes) deps_.scheduler.WakeInode(inode);
  proto::Reply reply = std::move(result.reply);
  if (result.ok()) {
    for (const LeaseChange& granted : result.effects.leases_granted) {
      const bool told =
          std::any_of(reply.leases().begin(), reply.leases().end(),
                      [&](const proto::Lease& lease) { return lease.inode() == granted.inode.value(); });
      if (granted.session != session || told) continue;
      proto::Lease* lease = reply.add_leases();
      lease->set_inode(granted.inode.value());
      lease->set_mode(proto::LEASE_WRITE);
      lease->set_number(granted.lease.value());
    }
    if (const InodeId root = FreesSnapshotsName(deps_.meta, request_)) deps_.broker.RecallAll(root);
    if (reply.has_entry()) deps_.broker.OfferReadLease(InodeId(reply.entry().attr().inode()), session, &reply);
    if (request_.has_set_xattr() || request_.has_remove_xattr()) {  // saves the client a request for them
      const InodeId inode(request_.has_set_xattr() ? request_.set_xattr().inode() : request_.remove_xattr().inode());
      if (auto attributes = Attributes(deps_.meta, inode); attributes.ok()) *reply.mutable_entry()->mutable_attr() = *std::move(attributes);
    }
  }
  return Reply(std::move(reply));
}

}  // namespace cairn::master
