#include "master/requests/lease_request_op.h"

#include "master/chunks/forgotten_writes.h"
#include "master/chunks/recover_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/log/space_guard.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kReservedPollNanos = 20 * kNanosPerMilli;
constexpr int64_t kRollNanos = 20 * kNanosPerMilli;  // then the lease is granted without its chunks

LeaseMode ModeOf(proto::LeaseMode mode) {
  return mode == proto::LEASE_WRITE  ? LeaseMode::kWrite
         : mode == proto::LEASE_READ ? LeaseMode::kRead
                                     : LeaseMode::kNone;
}

bool Shrinks(const MetaReader& meta, const proto::LeaseOp& op) {
  if (op.shrink_to() == 0) return false;
  const auto record = InodeRecordOf(meta, InodeId(op.inode()));
  return record && op.shrink_to() < record->size();
}

// The number of a new writer's first mutation of the chunk at `offset`; 0 in a hole.
uint64_t FirstSeqAt(const MetaReader& meta, InodeId inode, uint64_t offset) {
  const auto record = InodeRecordOf(meta, inode);
  if (!record || record->chunk_bytes() == 0) return 0;
  proto::LayoutOp wanted;
  wanted.set_inode(inode.value());
  wanted.set_first(offset / record->chunk_bytes());
  wanted.set_count(1);
  const Result<proto::LayoutResult> layout = Layout(meta, wanted);
  return layout.ok() && !layout->chunks().empty() ? layout->chunks(0).base().seq() + 1 : 0;
}

}  // namespace

Progress LeaseRequestOp::Try() {
  const proto::LeaseOp& op = request_.lease();
  const InodeId inode(op.inode());
  const LeaseMode mode = ModeOf(op.mode());
  if (mode == LeaseMode::kNone) {
    return Fail(Status(StatusCode::kInvalidArgument, "a lease is asked for with mode read or write"));
  }
  if (!InodeExists(deps_.meta, inode)) {
    return Fail(Status(StatusCode::kStaleHandle, "inode " + ToString(inode) + " is gone"));
  }
  if (mode == LeaseMode::kWrite) {
    const auto record = InodeRecordOf(deps_.meta, inode);
    const bool directory = record && IsDirectory(*record);
    if (op.for_queue() != directory) return Fail({StatusCode::kInvalidArgument, "only regular files have write leases"});
    if (directory) {
      Status allowed = queues().CheckAllowed(inode);
      // Whoever can change nothing there must not keep the others out.
      if (allowed.ok() && !ActsAsOwner(*record, request_.credentials()))
        allowed = CheckMode(*record, request_.credentials(), kMayWrite | kMayExecute);
      if (!allowed.ok()) return Fail(allowed);
    }
  }
  if (waits_.AwaitsCut(inode)) return Progress::kWaiting;
  const HeldLease* held = deps_.leases.Find(inode, session);
  const bool has_it = held != nullptr && held->mode >= mode && !held->recalled;
  if (!has_it) {
    // A reader conflicts only with a writer, and those are on record.
    if (mode == LeaseMode::kWrite && WaitsForGrace(inode)) return Progress::kWaiting;
    const bool without_room = deps_.recoveries.EndWithoutRoom(inode).has_value();
    if (without_room && mode == LeaseMode::kWrite && op.truncate_to_zero() && !StoredReply(deps_.meta, session, request_.number())) {
      if (!deps_.broker.OthersAtMost(inode, session, LeaseMode::kNone, false, id)) return Progress::kWaiting;
      if (const Status emptied = EmptyWithoutRoom(inode); !emptied.ok()) return Fail(emptied);
    }
    if (deps_.pipeline.durable_index() < emptied_index_) return Progress::kWaiting;
    Status failure;
    // Opening takes a read lease, also in order to truncate.
    if (!(without_room && mode == LeaseMode::kRead) && !waits_.Available(inode, &failure)) {
      return failure.ok() ? Progress::kWaiting : Fail(failure);
    }
    if (mode == LeaseMode::kWrite && deps_.repair.Reserved(inode)) {
      WakeAfter(kReservedPollNanos);
      return Progress::kWaiting;
    }
    if (deps_.scheduler.inodes().HasOlderWaiter(inode, id)) {
      deps_.scheduler.inodes().Wait(inode, id);
      return Progress::kWaiting;
    }
    const LeaseMode leave = mode == LeaseMode::kWrite ? LeaseMode::kNone : LeaseMode::kRead;
    const bool awaits_roll = mode == LeaseMode::kWrite && AwaitsRoll(inode);  // runs beside the recalls
    if (!deps_.broker.OthersAtMost(inode, session, leave, false, id)) return Progress::kWaiting;
    if (awaits_roll) {
      deps_.scheduler.inodes().Wait(inode, id);
      return Progress::kWaiting;
    }
    if (held != nullptr && held->mode == LeaseMode::kWrite && held->recalled) {
      // It is giving this very lease back; what it asks for now comes after that.
      deps_.scheduler.inodes().Wait(inode, id);
      return Progress::kWaiting;
    }
  }
  // A write lease that was lowered before a restart of the master, and came back with it, lies beside readers under recall.
  if (has_it && mode == LeaseMode::kWrite && !deps_.broker.OthersAtMost(inode, session, LeaseMode::kNone, false, id)) return Progress::kWaiting;
  if (op.for_queue() && mode == LeaseMode::kWrite) return GrantDirectory(inode);
  if (!deps_.forgotten.None()) {  // a writer, too, appends where the file ends
    const Result<proto::LayoutResult> shown = WantedLayout(inode);
    const auto doubt = shown.ok() ? deps_.forgotten.About(inode, shown->chunks()) : std::nullopt;
    if (Status failure; !waits_.Decided(inode, doubt, &failure)) return failure.ok() ? Progress::kWaiting : Fail(failure);
  } else if (Status failure; mode == LeaseMode::kRead && !waits_.Decided(inode, std::nullopt, &failure)) {
    return Progress::kWaiting;
  }
  if (mode == LeaseMode::kWrite) return GrantWrite(inode);
  if (!has_it) {
    deps_.broker.SendRecalls(
        deps_.leases.Grant(inode, session, LeaseMode::kRead, deps_.ids.NextEpoch(), deps_.time.now()));
  }
  return Answer(inode);
}

bool LeaseRequestOp::AwaitsRoll(InodeId inode) {
  const proto::LeaseOp& op = request_.lease();
  if (op.count() == 0 || op.truncate_to_zero()) return false;
  bool awaits = false;
  for (const ChunkAt& at : ChunksOfInode(deps_.meta, inode, op.first(), std::min(op.count(), kMaxAnnounce))) {
    if (at.index - op.first() < op.count()) awaits |= opener_.CallRoll(at.chunk);
  }
  if (awaits && roll_until_ns_ == 0) {
    roll_until_ns_ = deps_.time.now() + kRollNanos;
    WakeAfter(kRollNanos);
  }
  return awaits && deps_.time.now() < roll_until_ns_;
}

// No lease can be granted before the recovery ends, so the master truncates in its own name, which ends the recovery. No client could bring
// that command back after a loss of power, so the request waits until it is on disk.
Status LeaseRequestOp::EmptyWithoutRoom(InodeId inode) {
  proto::LogCommand command;
  *command.mutable_credentials() = request_.credentials();
  command.set_new_epoch(deps_.ids.NextEpoch().value());
  command.mutable_set_attr()->set_inode(inode.value());
  command.mutable_set_attr()->set_size(0);
  command.mutable_set_attr()->set_open_for_write(request_.lease().open_for_write());
  CAIRN_RETURN_IF_ERROR(FromProto(deps_.pipeline.Apply(command).reply.status()));
  emptied_index_ = deps_.pipeline.log_index();
  deps_.pipeline.WhenDurable(emptied_index_, deps_.scheduler.Waker(id));
  return Status::Ok();
}

Progress LeaseRequestOp::GrantDirectory(InodeId inode) {
  constexpr uint32_t kMostReservedInodes = 1 << 18;
  if (const uint32_t wanted = request_.lease().reserve_inodes(); wanted != 0 && reserved_index_ == 0) {
    proto::SessionRecord record = SessionRecordOf(deps_.meta, session).value_or(proto::SessionRecord());
    reserved_ = deps_.ids.NextInodes(std::min(wanted, kMostReservedInodes));
    record.set_next_inode(reserved_.first);
    record.set_end_inode(reserved_.second);
    deps_.pipeline.Put(Family::kSessions, keys::Session(session), record.SerializeAsString());
    // No client keeps this for a replay, and creates that were answered rely on it.
    reserved_index_ = deps_.pipeline.NextIndex();
    deps_.pipeline.WhenDurable(reserved_index_, deps_.scheduler.Waker(id));
  }
  if (deps_.pipeline.durable_index() < reserved_index_) return Progress::kWaiting;
  if (deps_.leases.Writer(inode) != session) {
    if (const Status room = deps_.broker.RoomForWriteLease(session); !room.ok()) return Fail(room);
    proto::LogCommand command;
    command.mutable_grant_write_lease()->set_inode(inode.value());
    command.mutable_grant_write_lease()->set_session(session.value());
    if (const auto stopped = ApplyPlaced(inode, std::move(command))) return *stopped;
  }
  return Answer(inode);
}

Progress LeaseRequestOp::GrantWrite(InodeId inode) {
  const proto::LeaseOp& op = request_.lease();
  // Truncating takes a lease, and has to work when the master's disk is nearly full. Opening chunks is refused then.
  const uint32_t count = deps_.space.MutationsAllowed().ok() ? op.count() : 0;
  if (Status failure; !waits_.RecordSettled(inode, op.first(), op.count(), &failure))
    return failure.ok() ? Progress::kWaiting : Fail(failure);
  const HeldLease* held = deps_.leases.Find(inode, session);
  const bool has_it = held != nullptr && held->mode == LeaseMode::kWrite;
  if (!has_it && op.count() != 0 && !op.truncate_to_zero() && waits_.AwaitsEnd(inode, op.first())) return Progress::kWaiting;
  proto::LogCommand truncate;
  // Not of who has the lease by now, from another request that it sent before it heard of that: it may use the chunk that was announced
  // with it, and truncates by itself.
  bool truncating = (op.truncate_to_zero() || Shrinks(deps_.meta, op)) && !truncated_ && !has_it;
  const uint64_t size = op.truncate_to_zero() ? 0 : op.shrink_to();
  if (truncating) {
    truncate.set_session(session.value());
    // Done once, also when the request is sent again: somebody else may have written since.
    truncate.set_request_number(request_.number());
    truncate.set_acked_through(request_.acked_through());
    *truncate.mutable_credentials() = request_.credentials();
    truncate.mutable_set_attr()->set_inode(inode.value());
    truncate.mutable_set_attr()->set_size(size);
    truncate.mutable_set_attr()->set_open_for_write(op.open_for_write());
    ApplyResult preview = deps_.pipeline.Preview(truncate);  // permission first, so that a refusal grants nothing
    if (!preview.ok()) return Reply(std::move(preview.reply));
    truncated_ = preview.repeated;
    // A cut inside a frozen chunk is left to the SetAttrOp with which the client follows up.
    truncating = !preview.repeated && !preview.effects.fork_needed.inode;
  }
  // The size changes under the write lease only, and what is announced is announced of the file as it is then.
  if (!has_it) {
    const Status room = deps_.broker.RoomForWriteLease(session);
    if (!room.ok()) return Fail(room);
    if (Status failure; !quota_.Admit(&failure)) return Fail(failure);
    proto::LogCommand command;
    auto* grant = command.mutable_grant_write_lease();
    grant->set_inode(inode.value());
    grant->set_session(session.value());
    grant->set_first(op.first());
    grant->set_count(truncating && size == 0 ? 0 : count);
    if (const auto stopped = ApplyPlaced(inode, std::move(command))) return *stopped;
  }
  if (truncating) {
    if (size != 0) truncate.mutable_set_attr()->set_shrink_seq(FirstSeqAt(deps_.meta, inode, size));
    truncate.set_new_epoch(deps_.ids.NextEpoch().value());
    ApplyResult result = deps_.pipeline.Apply(truncate);
    if (!result.ok()) return Reply(std::move(result.reply));
    truncated_ = true;
    if (waits_.AwaitsCut(inode)) return Progress::kWaiting;
  }
  // Who has the lease announces by itself: it knows what it has sealed meanwhile.
  if (truncating && size == 0 && count > 0) AnnounceIfPossible(inode);
  return Answer(inode);
}

// Never waits: the lease could be recalled meanwhile, and an older client that then finds the file written again would truncate it a second time.
void LeaseRequestOp::AnnounceIfPossible(InodeId inode) {
  proto::LogCommand command;
  command.set_session(session.value());
  *command.mutable_credentials() = request_.credentials();
  command.set_new_epoch(deps_.ids.NextEpoch().value());
  auto* announce = command.mutable_announce();
  announce->set_inode(inode.value());
  announce->set_lease(deps_.leases.Find(inode, session)->number.value());
  announce->set_first(request_.lease().first());
  announce->set_count(request_.lease().count());
  const ApplyResult preview = deps_.pipeline.Preview(command);
  if (preview.ok() && opener_.AddPlacements(preview.effects, inode, &command).ok()) deps_.pipeline.Apply(command);
}

std::optional<Progress> LeaseRequestOp::ApplyPlaced(InodeId inode, proto::LogCommand command) {
  command.set_session(session.value());
  *command.mutable_credentials() = request_.credentials();
  command.set_new_epoch(deps_.ids.NextEpoch().value());
  ApplyResult preview = deps_.pipeline.Preview(command);
  if (command.grant_write_lease().count() > 0) {
    // What is announced with a lease is to save a round trip. Where it cannot be done now (the chunk is damaged or being moved, too
    // few servers are up) the holder announces by itself, and waits or hears why then.
    if (preview.ok() && opener_.AddPlacements(preview.effects, inode, &command).ok()) {
      ApplyResult result = deps_.pipeline.Apply(command);
      if (!result.ok()) return Reply(std::move(result.reply));
      return std::nullopt;
    }
    command.mutable_grant_write_lease()->set_count(0);
    command.clear_placements();
    preview = deps_.pipeline.Preview(command);
  }
  Status gave_up;
  if (opener_.WaitsForProcedure(preview.reply, &gave_up)) return Progress::kWaiting;
  if (!gave_up.ok()) return Fail(gave_up);
  if (!preview.ok()) return Reply(std::move(preview.reply));
  const Status placed = opener_.AddPlacements(preview.effects, inode, &command);
  if (!placed.ok()) return opener_.WaitsForServers(placed) ? Progress::kWaiting : Fail(placed);
  ApplyResult result = deps_.pipeline.Apply(command);
  if (!result.ok()) return Reply(std::move(result.reply));
  return std::nullopt;
}

Result<proto::LayoutResult> LeaseRequestOp::WantedLayout(InodeId inode) const {
  const proto::LeaseOp& op = request_.lease();
  proto::LayoutOp wanted;
  wanted.set_inode(inode.value());
  wanted.set_first(op.first());
  wanted.set_count(op.count());
  return Layout(deps_.meta, wanted);
}

Progress LeaseRequestOp::Answer(InodeId inode) {
  proto::Reply reply;
  const HeldLease* held = deps_.leases.Find(inode, session);
  if (held != nullptr) {
    proto::Lease* lease = reply.add_leases();
    lease->set_inode(inode.value());
    lease->set_mode(static_cast<proto::LeaseMode>(held->mode));
    lease->set_number(held->number.value());
  }
  auto layout = WantedLayout(inode);
  if (layout.ok()) {
    *reply.mutable_layout() = *std::move(layout);
  } else {  // a directory has attributes only
    auto attributes = Attributes(deps_.meta, inode);
    if (!attributes.ok()) return Fail(attributes.status());
    *reply.mutable_layout()->mutable_attr() = *std::move(attributes);
  }
  if (request_.lease().for_queue()) {
    proto::QueueTerms* terms = reply.mutable_layout()->mutable_queue();
    terms->set_removals_only(!queues().HasRoom(inode));
    if (const auto policy = EffectivePolicy(deps_.meta, inode); policy.ok()) terms->set_chunk_bytes(policy->chunk_bytes());
    // Not the session's record: another request's range may not be on disk yet.
    terms->set_next_inode(reserved_.first);
    terms->set_end_inode(reserved_.second);
  }
  if (const auto end = deps_.recoveries.EndWithoutRoom(inode); end && *end > reply.layout().attr().size())
    reply.mutable_layout()->mutable_attr()->set_size(*end);
  if (const proto::LeaseOp& op = request_.lease(); op.truncate_to_zero() || op.shrink_to() != 0) {
    const bool resized = reply.layout().attr().size() != (op.truncate_to_zero() ? 0 : op.shrink_to());
    const bool stored = StoredReply(deps_.meta, session, request_.number()).has_value();
    reply.mutable_layout()->set_truncated(stored);
    reply.mutable_layout()->set_truncated_earlier(resized && stored);
  }
  reply.set_log_index(deps_.pipeline.log_index());
  deps_.scheduler.WakeInode(inode);
  return Reply(std::move(reply));
}

}  // namespace cairn::master
