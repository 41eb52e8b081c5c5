#include "master/requests/lease_claims.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "master/chunks/forgotten_writes.h"
#include "master/chunks/recover_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/requests/delete_ahead.h"
#include "master/runtime/round_clock.h"
#include "master/sessions/hold_pages.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

LeaseMode ClaimedMode(const proto::LeaseClaim& claim) {
  return claim.mode() == proto::LEASE_WRITE ? LeaseMode::kWrite : LeaseMode::kRead;
}

bool Confirms(const HeldLease* held, const proto::LeaseClaim& claim) {
  return held != nullptr && held->number == Epoch(claim.number()) && held->mode >= ClaimedMode(claim);
}

void GrantClaimedRead(const LeaseClaims::Deps& deps, const Session& session, const proto::LeaseClaim& claim) {
  const InodeId inode(claim.inode());
  deps.broker.SendRecalls(
      deps.leases.Grant(inode, session.id, LeaseMode::kRead, Epoch(claim.number()), deps.time.now()));
  if (claim.covers() && SnapshotRootOf(deps.meta, inode) == inode)
    deps.leases.MarkCovering(inode, session.id);
}

void HoldOpenFiles(const LeaseClaims::Deps& deps, const Session& session, const std::vector<uint64_t>& open) {
  proto::LogCommand command;
  command.mutable_hold_open()->set_session(session.id.value());
  for (const uint64_t inode : open) {
    if (InodeExists(deps.meta, InodeId(inode))) command.mutable_hold_open()->add_inodes(inode);
  }
  if (command.hold_open().inodes_size() > 0) deps.pipeline.Apply(command);
}

// A write lease stays on record if its return to the previous master was lost. It must not be granted again:
// its epoch has unrecorded mutations, and new ones with the same numbers would pass for duplicates. A recall
// makes the client repeat its answer.
void RecallUnclaimed(const LeaseClaims::Deps& deps, const Session& session, const proto::Hello& hello) {
  std::map<InodeId, LeaseMode> claimed;
  for (const proto::LeaseClaim& claim : hello.claims()) claimed[InodeId(claim.inode())] = ClaimedMode(claim);
  for (InodeId inode : deps.leases.WriteLeases(session.id)) {
    const auto found = claimed.find(inode);
    const LeaseMode leave = found == claimed.end() ? LeaseMode::kNone : found->second;
    // The recall is sent with the other pending ones, after the reply to the Hello.
    if (leave != LeaseMode::kWrite)
      (void)deps.leases.RecallOne(inode, session.id, leave, false, deps.time.now());
  }
}

}  // namespace

void LeaseClaims::RejectAndHold(const Session& session, bool trusted, proto::Hello* part,
                                proto::HelloReply* reply) {
  const auto may_be_kept = [&](const proto::LeaseClaim& claim) {
    const InodeId inode(claim.inode());
    const HeldLease* held = deps_.leases.Find(inode, session.id);
    if (held != nullptr || !trusted) return Confirms(held, claim);
    if (claim.mode() == proto::LEASE_WRITE) return !deps_.forgotten.EndedByRestore(Epoch(claim.number()));
    return !IsSnapshotInode(inode) || InodeExists(deps_.meta, inode);
  };
  std::vector<uint64_t> open(part->open_inodes().begin(), part->open_inodes().end());
  part->clear_open_inodes();
  for (const proto::LeaseClaim& claim : std::exchange(*part->mutable_claims(), {})) {
    if (may_be_kept(claim)) {
      *part->add_claims() = claim;
      continue;
    }
    reply->add_rejected_claims(claim.inode());
    if (claim.open()) open.push_back(claim.inode());
  }
  HoldOpenFiles(deps_, session, open);
}

std::function<bool()> LeaseClaims::ClosedHoldsDropper(const Session& session, const proto::Hello& hello) {
  std::set<uint64_t> open(hello.open_inodes().begin(), hello.open_inodes().end());
  for (const proto::LeaseClaim& claim : hello.claims()) {
    if (claim.open() || !session.may_lapse) open.insert(claim.inode());
  }
  return [this, id = session.id, open = std::move(open), after = InodeId()]() mutable {
    after = DropHoldsAfter(deps_.pipeline, id, after, [&](InodeId inode) {
      if (open.contains(inode.value())) return false;
      const auto record = InodeRecordOf(deps_.meta, inode);
      return !record || record->staged_by() != id.value();  // a staged file's creation may be repeated
    });
    return after != InodeId();
  };
}

void LeaseClaims::TakeClaims(Session& session, const proto::Hello& hello, Occasion occasion,
                             proto::HelloReply* reply) {
  const bool after_restart = occasion.after_restart;
  std::vector<InodeId> claimed;
  std::vector<uint64_t> open(hello.open_inodes().begin(), hello.open_inodes().end());
  // Nobody waited for a session that lapsed: it keeps only what the master still has down for it.
  const bool trusted = after_restart && session.unconfirmed_since == 0;
  for (const proto::LeaseClaim& claim : hello.claims()) {
    const InodeId inode(claim.inode());
    const Epoch number(claim.number());
    const LeaseMode mode = ClaimedMode(claim);
    claimed.push_back(inode);
    const HeldLease* held = deps_.leases.Find(inode, session.id);
    if (Confirms(held, claim)) continue;
    // Nobody else could delete the file without a recall, and all writers are known. A lease on a file that
    // the session has deleted itself harms nobody.
    if (trusted && occasion.screened && mode == LeaseMode::kRead && held == nullptr) {
      if (reply->forgot() || deps_.leases.Writer(inode) || deps_.recoveries.Running(inode) != nullptr) {
        (void)deps_.leases.HoldForRecall(inode, session.id, number, deps_.time.now());  // as below
      } else {
        GrantClaimedRead(deps_, session, claim);
      }
      continue;
    }
    bool accepted = false;
    if (trusted && held == nullptr && InodeExists(deps_.meta, inode)) {
      // A claim that contradicts what another session holds under a higher number loses; one with a higher
      // number wins.
      for (const HeldLease& other :
           mode == LeaseMode::kWrite ? deps_.leases.Holders(inode) : std::vector<HeldLease>()) {
        if (other.mode == LeaseMode::kRead && other.number < number) {
          deps_.broker.SendRecalls(
              deps_.leases.RecallOne(inode, other.session, LeaseMode::kNone, false, deps_.time.now()));
        }
      }
      const auto recorded = WriteLeaseOf(deps_.meta, inode);
      const bool free = !recorded && deps_.leases.Compatible(inode, session.id, mode);
      if (!free && mode == LeaseMode::kRead) {
        // The log has lost the return of the recorded write lease, which preceded this grant. Recall the
        // claim, because nobody would wait for the client to hear of a refusal.
        (void)deps_.leases.HoldForRecall(inode, session.id, number,
                                         deps_.time.now());  // sent with all that is to be given back
        accepted = true;
      } else if (free && mode == LeaseMode::kRead) {
        GrantClaimedRead(deps_, session, claim);
        accepted = true;
        // The client may have cached changes that the log lost. It uses them until it hears, so recall the
        // lease rather than refuse it.
        if (reply->forgot())
          deps_.leases.RecallOne(inode, session.id, LeaseMode::kNone, false,
                                 deps_.time.now());  // sent by Answer
      } else if (free && number < deps_.ids.epochs_below() && !deps_.forgotten.EndedByRestore(number) &&
                 reply->lost_commands() == 0) {  // one of those may have opened its chunks
        deps_.delete_ahead.GiveWay(inode);
        proto::LogCommand command;
        command.set_new_epoch(number.value());
        command.mutable_grant_write_lease()->set_inode(inode.value());
        command.mutable_grant_write_lease()->set_session(session.id.value());
        accepted = deps_.pipeline.Apply(command).ok();
      }
      // A writer whose return got no answer uses its cache until it hears of the refusal.
      if (!accepted) (void)deps_.leases.HoldForRecall(inode, session.id, number, deps_.time.now());
    }
    if (!accepted) reply->add_rejected_claims(inode.value());
    if (!accepted && claim.open()) open.push_back(inode.value());
  }
  // Read leases that the client does not claim any more. Unclaimed write leases stay until their return:
  // their grant may be in a reply that is still to be repeated; a client that does not know one says so when
  // it is recalled.
  if (after_restart) RecallUnclaimed(deps_, session, hello);
  std::sort(claimed.begin(), claimed.end());
  for (InodeId inode : deps_.leases.ReadLeases(session.id)) {
    if (std::binary_search(claimed.begin(), claimed.end(), inode)) continue;
    const HeldLease* held = deps_.leases.Find(inode, session.id);
    deps_.broker.LeaseReturned(inode, session.id, held->number, LeaseMode::kNone);
  }
  if (after_restart && reply->forgot() && !occasion.screened)
    ClosedHoldsDropper(session, hello)();  // one page
  HoldOpenFiles(deps_, session, open);
}

}  // namespace cairn::master
