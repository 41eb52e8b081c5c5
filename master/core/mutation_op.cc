#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/core/delete_ahead.h"
#include "master/core/reconfigure_op.h"
#include "master/core/recover_op.h"
#include "master/core/request_op.h"
#include "master/state/chunk_queries.h"
#include "master/state/contains.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

std::vector<ChunkId> Sorted(std::vector<ChunkId> chunks) {
  std::sort(chunks.begin(), chunks.end());
  return chunks;
}

bool Creates(proto::Request::OpCase op) {
  return op == proto::Request::kCreate || op == proto::Request::kMkdir || op == proto::Request::kMknod || op == proto::Request::kSymlink;
}

bool RemovesNoFile(const MetaReader& reader, const proto::Request& request) {
  if (request.has_rename()) return !LoadDentry(reader, InodeId(request.rename().new_parent()), request.rename().new_name());
  return request.has_link() || request.has_set_xattr() || request.has_remove_xattr() || (request.has_set_attr() && !request.set_attr().has_size());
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
bool MutationOp::FreesSpace() const {
  return request_.op_case() == proto::Request::kUnlink || request_.op_case() == proto::Request::kRmdir ||
         request_.op_case() == proto::Request::kRemoveXattr ||
         request_.op_case() == proto::Request::kTrashPurge || (request_.has_set_attr() && request_.set_attr().has_size());
}

InodeId MutationOp::ParentForPlacement() const {
  return request_.op_case() == proto::Request::kCreate ? InodeId(request_.create().parent()) : InodeId{};
}

std::string MutationOp::WaitReason() const {
  return procedure_ != nullptr ? "a delete waits for its confirmations" : "a change waits for recalls";
}

void MutationOp::UnlockVictims(Core& core) {
  for (InodeId victim : victims_) {
    core.inodes().Unlock(victim, id);
    core.WakeInode(victim);
  }
  victims_.clear();
}

void MutationOp::Abandon(Core& core) {
  if (procedure_ != nullptr) procedure_->Refuse();
  UnlockVictims(core);
}

bool MutationOp::Unimpeded(Core& core, const Effects& effects, Status* failure) {
  std::vector<InodeId> touched = effects.inodes;
  for (InodeId inode : effects.directories) touched.push_back(inode);
  for (InodeId inode : effects.last_name_gone) touched.push_back(inode);
  for (const LeaseChange& granted : effects.leases_granted) touched.push_back(granted.inode);
  bool free = true;
  for (InodeId inode : touched) {
    if (!inode) continue;  // the one that the command makes
    const bool directory = Contains(effects.directories, inode);
    const bool removes = request_.has_unlink() || request_.has_trash_purge() || Contains(effects.last_name_gone, inode);
    if (removes && RecoverOp::EndWithoutRoom(core, inode)) continue;
    if (!directory && !Available(core, inode, failure)) {
      free = false;
      if (!failure->ok()) return false;
    }
  }
  if (!free) return false;
  std::erase_if(impeded_, [&touched](const auto& entry) { return !Contains(touched, entry.first); });  // it leads to another file now
  for (InodeId inode : touched) {
    if (!inode) continue;
    const bool deleting = Contains(effects.last_name_gone, inode);
    if (core.OthersAtMost(inode, session, LeaseMode::kNone, deleting, id)) continue;
    free = false;
    impeded_[inode] = deleting;
  }
  return free || !StillImpeded(core);
}

// Whether others have not given back yet what was in the way. It waits at all of these: who reads there all the time would have the one again
// when the other is given back.
bool MutationOp::StillImpeded(Core& core) {
  bool impeded = false;
  for (const auto& [inode, deleting] : impeded_) impeded |= !core.OthersAtMost(inode, session, LeaseMode::kNone, deleting, id);
  if (!impeded) return false;
  for (const auto& [inode, deleting] : impeded_) core.inodes().Wait(inode, id);
  return true;
}

// The tombstones may be there already.
void MutationOp::TakePrepared(Core& core, const Effects& effects) {
  if (procedure_ != nullptr || effects.chunks_deleting.empty() || effects.last_name_gone.size() != 1) return;
  const InodeId victim = effects.last_name_gone.front();
  if (core.inodes().LockedByOther(victim, id)) return;
  procedure_ = core.delete_ahead().Take(victim, Sorted(effects.chunks_deleting));
  if (procedure_ == nullptr) return;
  procedure_->TakeOver(core.options().write_timeout_ms * kNanosPerMilli, id);
  victims_ = effects.last_name_gone;
  core.inodes().Lock(victim, id);
}

std::string MutationOp::StartDelete(Core& core, const Effects& effects) {
  for (ChunkId chunk : effects.chunks_deleting) {
    if (!DeleteProcedure::MayStart(core, chunk)) return "chunk " + ToString(chunk) + " is being deleted";
    if (!ReconfigureOp::YieldsToDelete(core, chunk)) return "chunk " + ToString(chunk) + ": " + ReconfigureOp::Running(core, chunk)->WaitReason();
  }
  victims_ = effects.last_name_gone;
  for (InodeId victim : victims_) {
    if (!core.inodes().LockedByOther(victim, id)) core.inodes().Lock(victim, id);  // otherwise its recovery keeps others off
  }
  procedure_ = DeleteProcedure::Start(core, effects.chunks_deleting,
                                      core.options().write_timeout_ms * kNanosPerMilli, id);
  if (procedure_->state() != DeleteProcedure::State::kPreparing) core.Wake(id);
  return {};
}

Progress MutationOp::Step(Core& core) {
  const Progress progress = RequestOp::Step(core);
  if (!request_.has_set_attr() || !request_.set_attr().has_size()) return progress;
  auto& changes = core.running().size_changes;
  const std::pair key(session, InodeId(request_.set_attr().inode()));
  if (progress == Progress::kWaiting) {
    changes[key].insert(id);
  } else if (const auto waiting = changes.find(key); waiting != changes.end()) {
    waiting->second.erase(id);
    if (waiting->second.empty()) changes.erase(waiting);
  }
  return progress;
}

Progress MutationOp::Try(Core& core) {
  if (procedure_ != nullptr && procedure_->state() == DeleteProcedure::State::kRefused) {
    const Status refusal = procedure_->refusal();
    for (InodeId victim : victims_) core.RememberRefusal(victim, refusal);
    CAIRN_LOG(Warning, "session {}: {}", session.value(), refusal.message());
    UnlockVictims(core);
    return Fail(core, refusal);
  }
  if (procedure_ != nullptr && procedure_->state() == DeleteProcedure::State::kPreparing && !directories_.empty()) {
    // Each change in the directory comes by here; what became of the file is looked at when its chunks are prepared.
    for (InodeId directory : directories_) core.inodes().Wait(directory, id);
    return Progress::kWaiting;
  }
  if (!FreesSpace()) {
    const Status allowed = core.MutationsAllowed();
    if (!allowed.ok()) return Fail(core, allowed);
  }
  if (!impeded_.empty() && !core.sessions().InGrace(core.now()) && StillImpeded(core)) return Progress::kWaiting;
  const proto::AnnounceOp& announce = request_.announce();
  if (request_.has_announce()) {
    // The writer asked for a truncation before, and did not wait for the answer (its program was killed). It takes the chunks for gone: given
    // the old ones, it would number its mutations as those that they have already, and replicas would confirm them without storing anything.
    if (core.running().size_changes.contains({session, InodeId(announce.inode())})) {
      WakeAfter(core, kBusyNanos);
      return Progress::kWaiting;
    }
    if (const auto held_up = WaitForRecord(core, InodeId(announce.inode()), announce.first(), announce.count())) return *held_up;
  }
  proto::LogCommand command;
  if (!BuildCommand(&command)) {
    return Fail(core, Status(StatusCode::kNotSupported, "this master does not know the request"));
  }
  // Without a lease the file is made all the same; who wants to write to it asks again, and is told why not.
  if (command.has_create() && command.create().want_write() && !core.RoomForWriteLease(session).ok())
    command.mutable_create()->set_want_write(false);
  // Opening a chunk again and erasing deleted ones may need an epoch above every one before.
  command.set_new_epoch(core.ids().NextEpoch().value());
  if (!std::exchange(tried_at_once_, true) && !core.sessions().InGrace(core.now())) {
    std::optional<Progress> done;
    if (Creates(request_.op_case())) done = CreateAtOnce(core, command);
    if (request_.has_unlink()) done = UnlinkAtOnce(core, command);
    if (RemovesNoFile(core.txn(), request_)) done = ChangeAtOnce(core, command);
    if (done) return *done;
  }
  ApplyResult preview = core.Preview(command);
  if (!preview.repeated && WaitsForProcedure(core, preview.reply)) return Progress::kWaiting;
  if (!preview.ok() || preview.repeated) {
    if (procedure_ != nullptr) procedure_->Refuse();
    UnlockVictims(core);
    if (preview.repeated || preview.reply.status().code() == static_cast<uint32_t>(StatusCode::kNeedGroups)) {
      return Reply(core, std::move(preview.reply));
    }
    return Reply(core, core.Apply(command).reply);  // stores the outcome for a repeat
  }
  if (NeedsRecalls()) {
    if (core.sessions().InGrace(core.now())) {
      core.WaitForGrace(id);
      return Progress::kWaiting;
    }
    TakePrepared(core, preview.effects);
    Status failure;
    if (!Unimpeded(core, preview.effects, &failure)) {
      if (failure.ok()) return Progress::kWaiting;
      Abandon(core);
      return Fail(core, failure);
    }
  }
  // The writer itself is deleting the file. A new epoch would lift tombstones that the delete has counted.
  if (std::ranges::any_of(preview.effects.chunks_opened, [&core](ChunkId chunk) { return !DeleteProcedure::MayStart(core, chunk); })) {
    core.delete_ahead().GiveWay(InodeId(announce.inode()));
    WakeAfter(core, kBusyNanos);
    return Progress::kWaiting;
  }

  const bool removes =
      request_.op_case() == proto::Request::kUnlink || request_.op_case() == proto::Request::kRename;
  if (removes && procedure_ == nullptr && !preview.effects.chunks_deleting.empty()) {
    if (const std::string why = StartDelete(core, preview.effects); !why.empty()) {
      if (held_up_since_ns_ == 0) held_up_since_ns_ = core.now();
      // A configuration may wait for its servers without end; whoever deletes must not.
      if (core.now() - held_up_since_ns_ >= core.options().write_timeout_ms * kNanosPerMilli)
        return Fail(core, Status(StatusCode::kNoQuorum, "delete refused, the file stays whole: " + why));
      WakeAfter(core, kBusyNanos);
      return Progress::kWaiting;
    }
  }
  if (procedure_ != nullptr) {
    if (procedure_->state() == DeleteProcedure::State::kPreparing) {
      // No optional leases on what changes with the commit, so that it need not recall again.
      directories_ = preview.effects.directories;
      for (InodeId directory : directories_) core.inodes().Wait(directory, id);
      return Progress::kWaiting;
    }
    if (procedure_->state() == DeleteProcedure::State::kRefused) {
      core.Wake(id);
      return Progress::kWaiting;
    }
    if (Sorted(preview.effects.chunks_deleting) != procedure_->chunks()) {
      // The file got another name, was opened or replaced meanwhile: take the tombstones back and look again.
      procedure_->Refuse();
      procedure_.reset();
      UnlockVictims(core);
      core.Wake(id);
      return Progress::kWaiting;
    }
  }
  return ApplyNow(core, preview.effects, std::move(command));
}

std::optional<Progress> MutationOp::CreateAtOnce(Core& core, const proto::LogCommand& asked) {
  proto::LogCommand command = asked;
  if (command.has_create() && command.create().want_write()) {
    Effects first_chunk;
    first_chunk.placements_needed.push_back({});
    if (!AddPlacements(core, first_chunk, ParentForPlacement(), &command).ok()) return std::nullopt;
  }
  command.set_new_inode(core.ids().NextInode().value());
  std::optional<ApplyResult> result = core.ApplyIf(command, [&](const ApplyResult& outcome) {
    // A refusal goes on record without ids and places: brought back after a loss of power, it must not make what was refused.
    Status failure;
    return outcome.repeated || (outcome.ok() && Unimpeded(core, outcome.effects, &failure));
  });
  if (!result) return std::nullopt;
  if (result->repeated) return Reply(core, std::move(result->reply));
  return Applied(core, result->effects, *result);
}

std::optional<Progress> MutationOp::UnlinkAtOnce(Core& core, proto::LogCommand& command) {
  const InodeId parent(request_.unlink().parent());
  const auto dentry = LoadDentry(core.txn(), parent, request_.unlink().name());
  const InodeId victim(dentry ? dentry->inode() : 0);
  const DeleteProcedure* ready = core.delete_ahead().Ready(victim);
  if (ready == nullptr || core.inodes().LockedByOther(victim, id)) return std::nullopt;
  std::optional<ApplyResult> result = core.ApplyIf(command, [&](const ApplyResult& outcome) {
    if (!outcome.ok() || outcome.repeated || Sorted(outcome.effects.chunks_deleting) != ready->chunks()) return false;
    return core.OthersAtMost(parent, session, LeaseMode::kNone, false, id) && core.OthersAtMost(victim, session, LeaseMode::kNone, true, id);
  });
  if (!result) return std::nullopt;
  core.delete_ahead().Take(victim, ready->chunks())->Committed();
  core.delete_ahead().OnUnlinked(session, parent, dentry->entry());
  return Applied(core, result->effects, *result);
}

std::optional<Progress> MutationOp::ChangeAtOnce(Core& core, proto::LogCommand& command) {
  std::optional<ApplyResult> result = core.ApplyIf(command, [&](const ApplyResult& outcome) {
    Status failure;
    return outcome.ok() && !outcome.repeated && Unimpeded(core, outcome.effects, &failure);
  });
  if (!result) return std::nullopt;
  return Applied(core, result->effects, *result);
}

Progress MutationOp::ApplyNow(Core& core, const Effects& preview, proto::LogCommand command) {
  const Status placed = AddPlacements(core, preview, ParentForPlacement(), &command);
  if (!placed.ok()) return WaitsForServers(core, placed) ? Progress::kWaiting : Fail(core, placed);
  if (Creates(request_.op_case())) command.set_new_inode(core.ids().NextInode().value());
  const bool deletes = request_.has_unlink() && procedure_ != nullptr;
  const InodeId parent(request_.unlink().parent());
  const auto dentry = deletes ? LoadDentry(core.txn(), parent, request_.unlink().name()) : std::nullopt;
  ApplyResult result = core.Apply(command);
  if (procedure_ != nullptr) {
    if (result.ok()) {
      procedure_->Committed();
      if (dentry) core.delete_ahead().OnUnlinked(session, parent, dentry->entry());
    } else {
      procedure_->Refuse();
    }
  }
  UnlockVictims(core);
  return Applied(core, preview, result);
}

Progress MutationOp::Applied(Core& core, const Effects& touched, ApplyResult& result) {
  for (InodeId directory : touched.directories) core.WakeInode(directory);
  for (InodeId inode : touched.inodes) core.WakeInode(inode);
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
    if (reply.has_entry()) core.OfferReadLease(InodeId(reply.entry().attr().inode()), session, &reply);
  }
  return Reply(core, std::move(reply));
}

}  // namespace cairn::master
