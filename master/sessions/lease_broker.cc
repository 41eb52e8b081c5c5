#include "master/sessions/lease_broker.h"

#include "common/log.h"
#include "master/log/id_allocator.h"
#include "master/log/outbox.h"
#include "master/runtime/options.h"
#include "master/runtime/request_metrics.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/inode_access.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/records.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/transactions/objects.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

proto::Lease* AddReadLease(InodeId inode, Epoch number, proto::Reply* reply) {
  proto::Lease* lease = reply->add_leases();
  lease->set_inode(inode.value());
  lease->set_mode(proto::LEASE_READ);
  lease->set_number(number.value());
  return lease;
}

}  // namespace

bool LeaseBroker::OthersAtMost(InodeId inode, SessionId session, LeaseMode leave, bool deleting,
                               OperationId operation) {
  if (!deps_.leases.OthersHoldMore(inode, session, leave)) return true;
  if (!deps_.options.rules.Hold(ServiceRule::kRecallBeforeGrant)) {
    for (const HeldLease& held : deps_.leases.Holders(inode)) {
      if (held.session != session) deps_.leases.Returned(inode, held.session, held.number, leave);
    }
    return true;
  }
  SendRecalls(deps_.leases.RecallOthers(inode, session, leave, deleting, deps_.time.now()));
  deps_.scheduler.inodes().Wait(inode, operation);
  return false;
}

bool LeaseBroker::NobodyHolds(const std::vector<InodeId>& inodes, OperationId operation) {
  if (deps_.sessions.InGrace(deps_.time.now())) {
    deps_.scheduler.WaitForGrace(operation);
    return false;
  }
  bool free = true;
  for (const InodeId inode : inodes)
    free &= OthersAtMost(inode, SessionId(), LeaseMode::kNone, false, operation);
  if (free) return true;
  for (const InodeId inode : inodes)
    deps_.scheduler.inodes().Wait(inode, operation);  // or they are leased again
  return false;
}

void LeaseBroker::RecallAll(InodeId inode) {
  SendRecalls(deps_.leases.RecallOthers(inode, SessionId(), LeaseMode::kNone, false, deps_.time.now()));
}

InodeId LeaseBroker::OfferCover(InodeId inode, const InodeAccess& access, proto::Reply* reply) {
  const InodeId root = access.session.takes_snapshot_leases ? SnapshotRootOf(deps_.meta, inode) : InodeId();
  // A lease counts as an open descriptor, so one open file must not bring the whole snapshot within reach.
  if (!root || !access.Check(root.value(), Need::kSee).ok()) return {};
  OfferReadLease(root, access.session.id, reply);
  const HeldLease* held = deps_.leases.Find(root, access.session.id);
  return held != nullptr && !held->recalled ? root : InodeId();
}

void LeaseBroker::OfferReadLease(InodeId inode, SessionId session, proto::Reply* reply, InodeId cover) {
  const HeldLease* held = deps_.leases.Find(inode, session);
  if (held == nullptr && cover) {
    if (deps_.in_doubt(inode)) return;
    deps_.leases.MarkCovering(cover, session);
    AddReadLease(inode, deps_.leases.Find(cover, session)->number, reply)->set_covered_by(cover.value());
    return;
  }
  if (held != nullptr && held->mode == LeaseMode::kWrite) return;
  if (held != nullptr && held->recalled) return;
  if (held == nullptr) {
    if (deps_.leases.read_leases() >= deps_.options.lease_budget ||
        deps_.scheduler.inodes().HasWaiters(inode) || deps_.scheduler.inodes().Locked(inode))
      return;
    if (!deps_.leases.Compatible(inode, session, LeaseMode::kRead)) return;
    auto recorded = WriteLeaseOf(deps_.meta, inode);
    if (recorded && recorded->session != session) return;
    if (recorded && recorded->vanished) return;
    if (deps_.in_doubt(inode)) return;
    SendRecalls(
        deps_.leases.Grant(inode, session, LeaseMode::kRead, deps_.ids.NextEpoch(), deps_.time.now()));
    held = deps_.leases.Find(inode, session);
  } else {
    deps_.leases.Touch(inode, session);
  }
  for (const proto::Lease& lease : reply->leases()) {
    if (lease.inode() == inode.value()) return;
  }
  AddReadLease(inode, held->number, reply);
}

void LeaseBroker::LeaseReturned(InodeId inode, SessionId session, Epoch number, LeaseMode keep) {
  deps_.leases.Returned(inode, session, number, keep);
  deps_.scheduler.WakeInode(inode);
}

void LeaseBroker::KeepBudget() {
  constexpr size_t kRecallsAtOnce = 4'096;
  // The last tenth keeps room for active clients while the answers come in.
  const std::vector<RecallOrder> orders =
      deps_.leases.RecallSurplus(deps_.options.lease_budget * 9 / 10, kRecallsAtOnce, deps_.time.now());
  if (deps_.options.rules.Hold(ServiceRule::kBudgetRecalls)) return SendRecalls(orders);
  for (const RecallOrder& order : orders)
    LeaseReturned(order.inode, order.session, order.number, LeaseMode::kNone);
}

uint32_t LeaseBroker::TurnMillis(InodeId inode, const HeldLease& lease) const {
  if (lease.mode != LeaseMode::kWrite || lease.recall_to != LeaseMode::kNone || lease.recalled_by_master)
    return 0;
  uint32_t writers = 0;
  for (const OperationId id : deps_.scheduler.inodes().Waiters(inode)) {
    const Operation* waiter = deps_.scheduler.FindOperation<Operation>(id);
    if (waiter == nullptr || !waiter->TakesTurns()) return 0;
    ++writers;
  }
  return writers == 0 ? 0 : 1'000 / writers;  // each is served within about a second
}

Status LeaseBroker::RoomForWriteLease(SessionId session) const {
  if (deps_.leases.WriteLeaseCount(session) < deps_.options.max_write_leases_per_session) return Status::Ok();
  return Status(StatusCode::kResourceExhausted,
                "the session writes " + std::to_string(deps_.options.max_write_leases_per_session) +
                    " files at a time, its limit (--max-write-leases of the master): close some");
}

std::set<SessionId> LeaseBroker::WaitingSessions(InodeId inode) const {
  std::set<SessionId> sessions;
  for (const OperationId id : deps_.scheduler.inodes().Waiters(inode)) {
    const Operation* operation = deps_.scheduler.FindOperation<Operation>(id);
    if (operation != nullptr && operation->session) sessions.insert(operation->session);
  }
  return sessions;
}

void LeaseBroker::OnFlushAdvancing(SessionId holder) {
  deps_.leases.ExtendRecalls(holder, deps_.time.now());
  std::set<SessionId> waiting;
  for (const RecallOrder& order : deps_.leases.PendingRecalls(holder))
    waiting.merge(WaitingSessions(order.inode));
  for (const SessionId id : waiting) KeepWaiting(id);
}

void LeaseBroker::OnWorkAdvancing(InodeId inode, SessionId asking) {
  constexpr int64_t kNoticeNanos = 100 * kNanosPerMilli;
  const int64_t last_ns = deps_.scheduler.inodes().LastProgressNanos(inode);
  if (last_ns != 0 && deps_.time.now() - last_ns < kNoticeNanos) return;
  deps_.scheduler.inodes().NoteProgress(inode, deps_.time.now());
  std::set<SessionId> waiting = WaitingSessions(inode);
  waiting.insert(asking);
  for (const SessionId id : waiting) KeepWaiting(id);
  // It cannot return its lease before it has its answer.
  if (const SessionId writer = deps_.leases.Writer(inode); writer && waiting.contains(writer))
    OnFlushAdvancing(writer);
}

void LeaseBroker::KeepWaiting(SessionId id) {
  const Session* session = deps_.sessions.Find(id);
  if (session == nullptr || session->channel == nullptr || !session->greeted) return;
  proto::MasterMessage message;
  message.mutable_notice()->set_recall_advancing(true);
  deps_.outbox.ToSession(session->channel, std::move(message));
}

void LeaseBroker::OnWriteLeaseGranted(const LeaseChange& granted) {
  if (!deps_.leases.Compatible(granted.inode, granted.session, LeaseMode::kWrite)) {
    for (const HeldLease& held : deps_.leases.Holders(granted.inode)) {
      if (held.session == granted.session) continue;
      if (held.mode == LeaseMode::kRead && held.number > granted.lease) {
        // This is a replayed grant. The reader's lease is newer, and is in use until it answers the recall.
        SendRecalls(
            deps_.leases.RecallOne(granted.inode, held.session, LeaseMode::kNone, false, deps_.time.now()));
        continue;
      }
      // Only a bug can bring two writers here; the epochs keep the data safe, the older holder loses.
      CAIRN_LOG(Error, "inode {}: write lease {} granted to session {} beside session {}",
                granted.inode.value(), granted.lease.value(), granted.session.value(), held.session.value());
      deps_.leases.Returned(granted.inode, held.session, held.number, LeaseMode::kNone);
    }
  }
  SendRecalls(
      deps_.leases.Grant(granted.inode, granted.session, LeaseMode::kWrite, granted.lease, deps_.time.now()));
  if (granted.directory_in) deps_.leases.MarkDirectory(granted.inode, *granted.directory_in);
}

void LeaseBroker::OnWriteLeaseEnded(const LeaseChange& ended) {
  // A read lease of the same number is what its holder kept of it, and is waited for like any other.
  const HeldLease* held = deps_.leases.Find(ended.inode, ended.session);
  if (held != nullptr && held->mode == LeaseMode::kWrite && held->number == ended.lease) {
    deps_.leases.Returned(ended.inode, ended.session, ended.lease, LeaseMode::kNone);
  }
  deps_.scheduler.WakeInode(ended.inode);
}

void LeaseBroker::SendRecalls(const std::vector<RecallOrder>& orders) {
  deps_.metrics.Recalled(orders.size());
  for (const RecallOrder& order : orders) {
    if (deps_.sessions.IsCourtesy(order.session)) {
      deps_.recall_from_courtesy(order.session);
    } else {
      recall_outbox_[order.session].push_back(order);
    }
  }
}

void LeaseBroker::RecallFilesOf(ChunkId chunk, const proto::ChunkRecord& record) {
  AnyFileOfChunk(deps_.meta, chunk, record, [this](InodeId file) {
    RecallAll(file);
    if (const InodeId cover = SnapshotRootOf(deps_.meta, file)) RecallAll(cover);
    return false;
  });
}

void LeaseBroker::FlushRecalls() {
  for (auto& [session, orders] : recall_outbox_) {
    Session* holder = deps_.sessions.Find(session);
    if (holder == nullptr || holder->channel == nullptr) continue;  // sent again when it is back
    proto::MasterMessage message;
    for (const RecallOrder& order : orders) {
      const HeldLease* lease = deps_.leases.Find(order.inode, session);
      if (lease == nullptr || lease->number != order.number) continue;
      proto::RecallItem* item = message.mutable_recall()->add_items();
      item->set_inode(order.inode.value());
      item->set_number(order.number.value());
      item->set_keep(static_cast<proto::LeaseMode>(order.keep));
      item->set_deleting(order.deleting);
      item->set_for_room(lease->recalled_for_room);
      item->set_turn_ms(TurnMillis(order.inode, *lease));
      if (const auto record =
              lease->mode == LeaseMode::kRead ? InodeRecordOf(deps_.meta, order.inode) : std::nullopt)
        item->set_asks_for_use(IsUnclaimedFolder(deps_.meta, order.inode, *record));
    }
    if (message.has_recall()) deps_.outbox.ToSession(holder->channel, std::move(message));
  }
  recall_outbox_.clear();
}

}  // namespace cairn::master
