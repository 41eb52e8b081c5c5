#include "master/requests/lease_returns.h"

#include <algorithm>
#include <vector>

#include "common/log.h"
#include "master/chunks/recover_op.h"
#include "master/log/commit_pipeline.h"
#include "master/requests/read_only_rules.h"
#include "master/requests/size_changes.h"
#include "master/runtime/operation.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/sessions/inode_access.h"
#include "master/sessions/lease_broker.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/state_machine.h"
#include "master/store/meta_store.h"

namespace cairn::master {

void LeaseReturns::OnRecallReply(Session& session, const proto::RecallReply& reply) {
  const InodeId inode(reply.inode());
  const Epoch number(reply.number());
  const HeldLease* held = deps_.leases.Find(inode, session.id);
  if (held == nullptr || held->number != number) return;  // returned before; a later lease is not meant
  if (!reply.done()) {
    deps_.leases.Progress(inode, session.id, number, reply.dirty_bytes(), deps_.time.now());
    return;
  }
  // Go by what the client says it keeps: it may be answering an earlier recall, or the previous master's.
  LeaseMode keep = reply.keep() == proto::LEASE_READ ? LeaseMode::kRead : LeaseMode::kNone;
  if (!reply.has_keep() || !deps_.options.rules.Hold(ServiceRule::kKeptIsHeld)) {
    // Older clients do not send `keep`.
    const bool reads = !reply.has_commit() || reply.commit().keep() == proto::LEASE_READ;
    keep = held->recalled && reads ? held->recall_to : LeaseMode::kNone;
  }
  if (keep >= held->mode) return;  // lowered before: an answer that was sent twice
  if (held->mode == LeaseMode::kWrite && deps_.size_changes.Pending(session.id, inode)) {
    // As with a write-back, this commit must not overtake a pending truncation, which the client does not
    // wait for.
    deps_.timers.At(deps_.time.now() + kBusyNanos, [this, id = session.id, reply] {
      if (Session* sender = deps_.sessions.Find(id); sender != nullptr && !sender->courtesy)
        OnRecallReply(*sender, reply);
    });
    return;
  }
  if (keep == LeaseMode::kNone) NoteOpen(session.id, inode, reply.still_open());
  if (reply.in_use() && CheckInodeWritable(deps_.meta, inode.value()).ok()) {
    proto::LogCommand command;
    command.set_claim_directory(inode.value());
    deps_.pipeline.Apply(command);
  }
  if (held->mode == LeaseMode::kWrite) {
    TakeBackWriteLease(inode, session.id, number, keep, reply.has_commit() ? &reply.commit() : nullptr);
  } else {
    deps_.broker.LeaseReturned(inode, session.id, number, LeaseMode::kNone);
  }
}

void LeaseReturns::NoteOpen(SessionId session, InodeId inode, bool still_open) {
  if (const Session* holder = deps_.sessions.Find(session))
    NoteOpenRights(deps_.pipeline, *holder, inode, still_open);
  const std::vector<SessionId> holders = HoldersOf(deps_.meta, inode);
  const bool noted = std::find(holders.begin(), holders.end(), session) != holders.end();
  if (noted == still_open) return;
  // The client may not have the answer to its creation yet. It closes a staged file explicitly.
  if (!still_open &&
      InodeRecordOf(deps_.meta, inode).value_or(proto::InodeRecord()).staged_by() == session.value())
    return;
  proto::LogCommand command;
  if (still_open) {
    command.mutable_hold_open()->set_session(session.value());
    command.mutable_hold_open()->add_inodes(inode.value());
  } else {
    command.set_session(session.value());
    command.mutable_close_orphans()->add_inodes(inode.value());
  }
  deps_.pipeline.Apply(command);
}

void LeaseReturns::OnRepeatedWriteBack(SessionId session, const proto::WriteBackOp& op,
                                       const proto::Reply& stored) {
  const auto& failures = stored.write_back().failures();
  if (stored.status().code() != 0 && failures.empty()) return;
  for (const proto::InodeCommit& commit : op.commits()) {
    const InodeId inode(commit.inode());
    const Epoch number(commit.lease());
    const HeldLease* held = deps_.leases.Find(inode, session);
    if (held == nullptr || held->mode != LeaseMode::kWrite || held->number != number) continue;
    if (commit.keep() == proto::LEASE_WRITE ||
        std::ranges::count(failures, commit.inode(), &proto::CommitFailure::inode) > 0)
      continue;
    const LeaseMode keep = commit.keep() == proto::LEASE_READ ? LeaseMode::kRead : LeaseMode::kNone;
    if (keep == LeaseMode::kNone) NoteOpen(session, inode, commit.still_open());
    TakeBackWriteLease(inode, session, number, keep, nullptr);
  }
}

void LeaseReturns::TakeBackWriteLease(InodeId inode, SessionId session, Epoch number, LeaseMode keep,
                                      const proto::InodeCommit* commit) {
  if (commit != nullptr) {
    proto::LogCommand command;
    command.set_session(session.value());
    *command.mutable_write_back()->add_commits() = *commit;
    const ApplyResult result = deps_.pipeline.Apply(command);
    if (!result.ok()) {
      CAIRN_LOG(Warning, "session {}, inode {}: last commit under lease {} refused: {}", session.value(),
                inode.value(), number.value(), result.reply.status().message());
      // The holder hears of no refusal. Recovery replaces the seals, but not the size, mode and times.
      command.mutable_write_back()->mutable_commits(0)->clear_seals();
      command.mutable_write_back()->mutable_commits(0)->clear_durable();
      deps_.pipeline.Apply(command);
    }
  }
  // Whatever the commit did not resolve is recovered; without one the lease just ends.
  auto recorded = WriteLeaseOf(deps_.meta, inode);
  if (recorded && recorded->lease == number && !recorded->vanished) {
    proto::LogCommand command;
    command.set_session(session.value());
    command.mutable_end_write_lease()->set_inode(inode.value());
    command.mutable_end_write_lease()->set_lease(number.value());
    deps_.pipeline.Apply(command);
  }
  deps_.broker.LeaseReturned(inode, session, number, LeaseMode::kNone);
  recorded = WriteLeaseOf(deps_.meta, inode);
  const bool vanished = recorded && recorded->vanished;
  if (vanished) deps_.recoveries.Ensure(inode);
  if (keep != LeaseMode::kRead || deps_.leases.Find(inode, session) != nullptr) return;
  if (!vanished && deps_.leases.Compatible(inode, session, LeaseMode::kRead)) {
    deps_.broker.SendRecalls(deps_.leases.Grant(inode, session, LeaseMode::kRead, number, deps_.time.now()));
  } else {
    // The holder goes on reading, but does not know the outcome of its own writes: it must ask again.
    deps_.broker.SendRecalls(deps_.leases.HoldForRecall(inode, session, number, deps_.time.now()));
  }
}

}  // namespace cairn::master
