// Connects the lease table to sessions and operations: sends recalls, makes operations wait for them, and
// wakes those operations when a lease comes back.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "master/runtime/inode_queue.h"
#include "master/sessions/lease_table.h"
#include "master/state/state_machine.h"

namespace cairn::master {

class IdAllocator;
class MetaReader;
class Outbox;
class RequestMetrics;
class RoundClock;
class Scheduler;
class SessionRegistry;
struct CoreOptions;
struct InodeAccess;

class LeaseBroker {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    RequestMetrics& metrics;
    Scheduler& scheduler;
    Outbox& outbox;
    const MetaReader& meta;
    IdAllocator& ids;
    SessionRegistry& sessions;
    LeaseTable& leases;
    // Whether the file may have writes that the log has lost, or its volume is being restored. Nobody may
    // cache it then.
    std::function<bool(InodeId)> in_doubt;
    // A lease of this courtesy session was recalled.
    std::function<void(SessionId)> recall_from_courtesy;
  };

  explicit LeaseBroker(Deps deps) : deps_(std::move(deps)) {}

  // True when others hold no more than `leave` on the inode; otherwise recalls are sent and
  // `operation` waits.
  bool OthersAtMost(InodeId inode, SessionId session, LeaseMode leave, bool deleting, OperationId operation);
  // The same for every lease on several inodes at once, also those that sessions have yet to claim.
  bool NobodyHolds(const std::vector<InodeId>& inodes, OperationId operation);
  // Recalls every lease on the inode. Nobody waits for them.
  void RecallAll(InodeId inode);
  // A read lease if nothing stands against it (the budget, writers, waiting operations); adds it to the
  // reply. With a `cover`, from OfferCover for the same reply, it takes no room in the table.
  void OfferReadLease(InodeId inode, SessionId session, proto::Reply* reply, InodeId cover = {});
  // Offers the lease on the root of the snapshot that has `inode`, and returns that root. None if the session
  // needs a lease for each inode.
  InodeId OfferCover(InodeId inode, const InodeAccess& access, proto::Reply* reply);
  // The session gave a lease back (recall answered, released, lowered by a write-back).
  void LeaseReturned(InodeId inode, SessionId session, Epoch number, LeaseMode keep);
  // Periodically: recalls read leases when the budget is nearly used up.
  void KeepBudget();
  // Why the session gets no further write lease (it has as many as it may), or ok.
  Status RoomForWriteLease(SessionId session) const;

  // The sessions whose requests wait for the inode.
  std::set<SessionId> WaitingSessions(InodeId inode) const;
  // The holder's flush makes progress: extends its recalls, and tells those who wait for them.
  void OnFlushAdvancing(SessionId holder);
  // A slice of long work on the inode is done: neither `asking` nor those who wait for the inode give up.
  // InodeQueue::EndProgress must follow.
  void OnWorkAdvancing(InodeId inode, SessionId asking = {});
  // The session's calls get their whole timeout again.
  void KeepWaiting(SessionId id);

  // Mirror in the table what a command did to a write lease on record.
  void OnWriteLeaseGranted(const LeaseChange& granted);
  void OnWriteLeaseEnded(const LeaseChange& ended);

  // Collects recalls, so that each session gets one message per round.
  void SendRecalls(const std::vector<RecallOrder>& orders);
  // Recalls every file that shows the chunk, because its bytes change without a writer.
  void RecallFilesOf(ChunkId chunk, const proto::ChunkRecord& record);
  // Puts those whose lease is still held into the outbox.
  void FlushRecalls();

 private:
  // For RecallItem.turn_ms.
  uint32_t TurnMillis(InodeId inode, const HeldLease& lease) const;

  const Deps deps_;
  std::map<SessionId, std::vector<RecallOrder>> recall_outbox_;
};

}  // namespace cairn::master
