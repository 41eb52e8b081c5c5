#include "master/cluster/repair_manager.h"
#include "master/core/recover_op.h"
#include "master/core/request_op.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr int64_t kReservedPollNanos = 20 * kNanosPerMilli;
constexpr int64_t kRollNanos = 20 * kNanosPerMilli;  // then the lease is granted without its chunks

LeaseMode ModeOf(proto::LeaseMode mode) {
  return mode == proto::LEASE_WRITE  ? LeaseMode::kWrite
         : mode == proto::LEASE_READ ? LeaseMode::kRead
                                     : LeaseMode::kNone;
}

}  // namespace

Progress LeaseRequestOp::Try(Core& core) {
  const proto::LeaseOp& op = request_.lease();
  const InodeId inode(op.inode());
  const LeaseMode mode = ModeOf(op.mode());
  if (mode == LeaseMode::kNone) {
    return Fail(core, Status(StatusCode::kInvalidArgument, "a lease is asked for with mode read or write"));
  }
  if (!InodeExists(core.txn(), inode)) {
    return Fail(core, Status(StatusCode::kStaleHandle, "inode " + ToString(inode) + " is gone"));
  }
  const HeldLease* held = core.leases().Find(inode, session);
  const bool has_it = held != nullptr && held->mode >= mode && !held->recalled;
  if (!has_it) {
    if (core.sessions().InGrace(core.now())) {
      core.WaitForGrace(id);
      return Progress::kWaiting;
    }
    const bool without_room = RecoverOp::EndWithoutRoom(core, inode).has_value();
    if (without_room && mode == LeaseMode::kWrite && op.truncate_to_zero() && !StoredReply(core.txn(), session, request_.number())) {
      if (!core.OthersAtMost(inode, session, LeaseMode::kNone, false, id)) return Progress::kWaiting;
      if (const Status emptied = EmptyWithoutRoom(core, inode); !emptied.ok()) return Fail(core, emptied);
    }
    if (core.durable_index() < emptied_index_) return Progress::kWaiting;
    Status failure;
    // Opening takes a read lease, also in order to truncate.
    if (!(without_room && mode == LeaseMode::kRead) && !Available(core, inode, &failure)) {
      return failure.ok() ? Progress::kWaiting : Fail(core, failure);
    }
    if (mode == LeaseMode::kWrite && core.repair().Reserved(inode)) {
      WakeAfter(core, kReservedPollNanos);
      return Progress::kWaiting;
    }
    if (core.inodes().HasOlderWaiter(inode, id)) {
      core.inodes().Wait(inode, id);
      return Progress::kWaiting;
    }
    const LeaseMode leave = mode == LeaseMode::kWrite ? LeaseMode::kNone : LeaseMode::kRead;
    const bool awaits_roll = mode == LeaseMode::kWrite && AwaitsRoll(core, inode);  // runs beside the recalls
    if (!core.OthersAtMost(inode, session, leave, false, id)) return Progress::kWaiting;
    if (awaits_roll) {
      core.inodes().Wait(inode, id);
      return Progress::kWaiting;
    }
    if (held != nullptr && held->mode == LeaseMode::kWrite && held->recalled) {
      // It is giving this very lease back; what it asks for now comes after that.
      core.inodes().Wait(inode, id);
      return Progress::kWaiting;
    }
  }
  // A write lease that was lowered before a restart of the master, and came back with it, lies beside readers under recall.
  if (has_it && mode == LeaseMode::kWrite && !core.OthersAtMost(inode, session, LeaseMode::kNone, false, id)) return Progress::kWaiting;
  if (!core.forgotten().None()) {  // a writer, too, appends where the file ends
    const Result<proto::LayoutResult> shown = WantedLayout(core, inode);
    const auto doubt = shown.ok() ? core.forgotten().About(inode, shown->chunks()) : std::nullopt;
    if (Status failure; !Decided(core, inode, doubt, &failure)) return failure.ok() ? Progress::kWaiting : Fail(core, failure);
  }
  if (mode == LeaseMode::kWrite) return GrantWrite(core, inode);
  if (!has_it) {
    core.SendRecalls(
        core.leases().Grant(inode, session, LeaseMode::kRead, core.ids().NextEpoch(), core.now()));
  }
  return Answer(core, inode);
}

bool LeaseRequestOp::AwaitsRoll(Core& core, InodeId inode) {
  const proto::LeaseOp& op = request_.lease();
  if (op.count() == 0 || op.truncate_to_zero()) return false;
  bool awaits = false;
  for (const ChunkAt& at : ChunksOfInode(core.txn(), inode, op.first(), std::min(op.count(), kMaxAnnounce))) {
    if (at.index - op.first() < op.count()) awaits |= CallRoll(core, at.chunk);
  }
  if (awaits && roll_until_ns_ == 0) {
    roll_until_ns_ = core.now() + kRollNanos;
    WakeAfter(core, kRollNanos);
  }
  return awaits && core.now() < roll_until_ns_;
}

// No lease can be granted before the recovery ends, so the master truncates in its own name, which ends the recovery. No client could bring
// that command back after a loss of power, so the request waits until it is on disk.
Status LeaseRequestOp::EmptyWithoutRoom(Core& core, InodeId inode) {
  proto::LogCommand command;
  *command.mutable_credentials() = request_.credentials();
  command.set_new_epoch(core.ids().NextEpoch().value());
  command.mutable_set_attr()->set_inode(inode.value());
  command.mutable_set_attr()->set_size(0);
  command.mutable_set_attr()->set_open_for_write(request_.lease().open_for_write());
  CAIRN_RETURN_IF_ERROR(FromProto(core.Apply(command).reply.status()));
  emptied_index_ = core.log_index();
  core.WhenDurable(emptied_index_, [&core, me = id] { core.Wake(me); });
  return Status::Ok();
}

Progress LeaseRequestOp::GrantWrite(Core& core, InodeId inode) {
  const proto::LeaseOp& op = request_.lease();
  // Truncating takes a lease, and has to work when the master's disk is nearly full. Opening chunks is refused then.
  const uint32_t count = core.MutationsAllowed().ok() ? op.count() : 0;
  if (const auto held_up = WaitForRecord(core, inode, op.first(), op.count())) return *held_up;
  const HeldLease* held = core.leases().Find(inode, session);
  const bool has_it = held != nullptr && held->mode == LeaseMode::kWrite;
  proto::LogCommand truncate;
  // Not of who has the lease by now, from another request that it sent before it heard of that: it may use the chunk that was announced
  // with it, and truncates by itself.
  bool truncating = op.truncate_to_zero() && !truncated_ && !has_it;
  if (truncating) {
    truncate.set_session(session.value());
    // Done once, also when the request is sent again: somebody else may have written since.
    truncate.set_request_number(request_.number());
    truncate.set_acked_through(request_.acked_through());
    *truncate.mutable_credentials() = request_.credentials();
    truncate.mutable_set_attr()->set_inode(inode.value());
    truncate.mutable_set_attr()->set_size(0);
    truncate.mutable_set_attr()->set_open_for_write(op.open_for_write());
    ApplyResult preview = core.Preview(truncate);  // permission first, so that a refusal grants nothing
    if (!preview.ok()) return Reply(core, std::move(preview.reply));
    truncated_ = preview.repeated;
    truncating = !preview.repeated;
  }
  // The size changes under the write lease only, and what is announced is announced of the file as it is then.
  if (!has_it) {
    const Status room = core.RoomForWriteLease(session);
    if (!room.ok()) return Fail(core, room);
    proto::LogCommand command;
    auto* grant = command.mutable_grant_write_lease();
    grant->set_inode(inode.value());
    grant->set_session(session.value());
    grant->set_first(op.first());
    grant->set_count(truncating ? 0 : count);
    if (const auto stopped = ApplyPlaced(core, inode, std::move(command))) return *stopped;
  }
  if (truncating) {
    truncate.set_new_epoch(core.ids().NextEpoch().value());
    ApplyResult result = core.Apply(truncate);
    if (!result.ok()) return Reply(core, std::move(result.reply));
    truncated_ = true;
  }
  // Who has the lease announces by itself: it knows what it has sealed meanwhile.
  if (truncating && count > 0) {
    proto::LogCommand command;
    auto* announce = command.mutable_announce();
    announce->set_inode(inode.value());
    announce->set_lease(core.leases().Find(inode, session)->number.value());
    announce->set_first(op.first());
    announce->set_count(op.count());
    if (const auto stopped = ApplyPlaced(core, inode, std::move(command))) return *stopped;
  }
  return Answer(core, inode);
}

std::optional<Progress> LeaseRequestOp::ApplyPlaced(Core& core, InodeId inode, proto::LogCommand command) {
  command.set_session(session.value());
  *command.mutable_credentials() = request_.credentials();
  command.set_new_epoch(core.ids().NextEpoch().value());
  ApplyResult preview = core.Preview(command);
  if (command.has_grant_write_lease() && command.grant_write_lease().count() > 0) {
    // What is announced with a lease is to save a round trip. Where it cannot be done now (the chunk is damaged or being moved, too
    // few servers are up) the holder announces by itself, and waits or hears why then.
    if (preview.ok() && AddPlacements(core, preview.effects, inode, &command).ok()) {
      ApplyResult result = core.Apply(command);
      if (!result.ok()) return Reply(core, std::move(result.reply));
      return std::nullopt;
    }
    command.mutable_grant_write_lease()->set_count(0);
    command.clear_placements();
    preview = core.Preview(command);
  }
  if (WaitsForProcedure(core, preview.reply)) return Progress::kWaiting;
  if (!preview.ok()) return Reply(core, std::move(preview.reply));
  const Status placed = AddPlacements(core, preview.effects, inode, &command);
  if (placed.code() == StatusCode::kNoSpace && truncated_) return std::nullopt;  // the truncation stands; a write hears of the lack of space
  if (!placed.ok()) return WaitsForServers(core, placed) ? Progress::kWaiting : Fail(core, placed);
  ApplyResult result = core.Apply(command);
  if (!result.ok()) return Reply(core, std::move(result.reply));
  return std::nullopt;
}

Result<proto::LayoutResult> LeaseRequestOp::WantedLayout(Core& core, InodeId inode) const {
  const proto::LeaseOp& op = request_.lease();
  proto::LayoutOp wanted;
  wanted.set_inode(inode.value());
  wanted.set_first(op.first());
  wanted.set_count(op.count());
  return Layout(core.txn(), wanted);
}

Progress LeaseRequestOp::Answer(Core& core, InodeId inode) {
  proto::Reply reply;
  const HeldLease* held = core.leases().Find(inode, session);
  if (held != nullptr) {
    proto::Lease* lease = reply.add_leases();
    lease->set_inode(inode.value());
    lease->set_mode(static_cast<proto::LeaseMode>(held->mode));
    lease->set_number(held->number.value());
  }
  auto layout = WantedLayout(core, inode);
  if (layout.ok()) {
    *reply.mutable_layout() = *std::move(layout);
  } else {  // a directory has attributes only
    auto attributes = Attributes(core.txn(), inode);
    if (!attributes.ok()) return Fail(core, attributes.status());
    *reply.mutable_layout()->mutable_attr() = *std::move(attributes);
  }
  if (const auto end = RecoverOp::EndWithoutRoom(core, inode); end && *end > reply.layout().attr().size())
    reply.mutable_layout()->mutable_attr()->set_size(*end);
  reply.set_log_index(core.log_index());
  core.WakeInode(inode);
  return Reply(core, std::move(reply));
}

}  // namespace cairn::master
