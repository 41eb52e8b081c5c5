// Keeps the sessions of silent clients, and revokes their leases one at a time as others need them.
//
//   Lapse       the term ran out, so the client has stopped using its leases
//   OnRecall    a recall cannot be answered: the lease is revoked instead
//   Resume      a Hello arrived; it is answered once the master would wait for the session after a restart
//   Revalidate  the reply says what was revoked
//   Confirm     the next message proves that the reply arrived
//
// A lapse is stored before anything is revoked, and stays stored until Confirm. A restarted master therefore
// does not wait for a courtesy session, and does not take its claims on trust. FileLocks does the same for
// locks, with the help of lock_contests.h.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "master/sessions/session_registry.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class FileLocks;
class LeaseBroker;
class LeaseTable;
class LockContests;
class RoundClock;
class ServerRegistry;
class Timers;
struct CoreOptions;
struct HeldLease;

class Courtesy {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    CommitPipeline& pipeline;
    EventLog& events;
    const ServerRegistry& servers;
    SessionRegistry& sessions;
    LeaseTable& leases;
    LeaseBroker& broker;
    LockContests& contests;
    FileLocks& file_locks;
  };

  explicit Courtesy(const Deps& deps) : deps_(deps) {}

  // For each session on record, at the start of a term.
  void Restore(Session& session, const proto::SessionRecord& record);
  void SetMayLapse(Session& session, bool may_lapse);

  // Precondition: the session's term is over, and it has neither a stream nor requests in flight.
  void Lapse(Session& session, const std::string& reason);
  void OnRecall(SessionId id);
  void Resume(Session& session);
  // Call before the claims of any Hello are decided. Session::unconfirmed_since then says whether they
  // predate a lapse.
  void Revalidate(Session& session, const proto::Hello& hello, proto::HelloReply* reply);
  void Confirm(Session& session);

  // The holder of a recalled lease is still flushing. Its recalls are extended while it advances, and while
  // too few servers are up: nobody could recover the file either. Waiters get more time only in the first
  // case.
  void OnStillFlushing(const Session& session, const proto::RecallReply& report);

  // Retries the revocations that had to wait.
  void Tick();
  // Frees the deleted files that only courtesy sessions keep open.
  void ReleaseOrphans();

 private:
  // Changes the session's record; returns the log index of the change.
  uint64_t Store(SessionId id, const std::function<void(proto::SessionRecord&)>& change);
  void RevokeRecalled(const Session& session);
  bool WriteLeaseNeeded(InodeId inode, const HeldLease& lease);
  bool ServersAreSteady() const;
  bool LacksQuorum(InodeId inode) const;
  void RevokeWriteLease(const Session& session, InodeId inode, Epoch number);
  void FreeWhenDurable(SessionId id, InodeId inode, uint64_t index, std::function<void()> free);

  const Deps deps_;
  const std::shared_ptr<bool> releasing_ = std::make_shared<bool>();  // shared with ReleaseOrphans' walks
  uint64_t start_index_ = 0;                                          // of the log when this term began
  // Revocations that wait for the disk, with what completes them.
  std::map<SessionId, std::map<InodeId, std::function<void()>>> revoking_;
  std::set<SessionId> recalled_;  // a timer will look at them in this round
};

}  // namespace cairn::master
