// The file locks of all sessions, and who decides them.
//
// The table is in memory only: a client names what it holds when it resumes its session, and until all
// sessions of before a restart are back (or gone) no lock request is decided (docs/decisions/file-locks.md).
//
// Delegation. While only one session locks a file, that session decides about it without asking; the master
// then does not know what is held. When another session asks, the right is recalled (Notice.return_locks,
// answered by ReturnLocksOp), and whoever asked waits as an operation. A file that was recalled is delegated
// again only after a row of requests of one session alone, so files that are really shared are decided here.
//
// Thread-safety: core thread only.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/locks/lock_table.h"
#include "common/status.h"
#include "master/runtime/inode_queue.h"
#include "master/sessions/holder_questions.h"
#include "proto/cairn/admin.pb.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class CommitPipeline;
class LockContests;
class MetaReader;
class RoundClock;
class Scheduler;
class SessionRegistry;
class SessionSender;
struct CoreOptions;
struct Session;

class FileLocks {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Scheduler& scheduler;
    const MetaReader& meta;
    SessionRegistry& sessions;
    SessionSender& to_sessions;
    CommitPipeline& pipeline;
    LockContests& contests;
  };

  explicit FileLocks(const Deps& deps) : deps_(deps), questions_(deps.time, deps.scheduler) {}

  // True when the table is right for the file as far as `session` is concerned. Otherwise the right to decide
  // is being recalled from another session, and `operation` is woken when it came back.
  bool Settled(InodeId inode, SessionId session, OperationId operation);
  // True when no lock of a courtesy session is in the request's way any more. Otherwise `operation`, if any, is woken to try again.
  bool Contest(const locks::Lock& request, OperationId operation);
  // The same for queued requests, whose blockers may have lapsed since.
  void ContestForWaiters();
  // For a request that does not wait. True unless the holder of a lock in its way is being asked whether it is closing the file.
  bool HoldersHaveAnswered(const locks::Lock& request, OperationId operation, HolderQuestions::Inquiry* inquiry);
  locks::LockOutcome Set(const locks::Lock& request, bool wait, uint64_t ticket);
  bool Cancel(SessionId session, uint64_t ticket);
  std::optional<locks::Lock> Conflict(const locks::Lock& request) const { return table_.Conflict(request); }
  // After a request was granted: may the session decide from now on?
  bool Delegate(InodeId inode, SessionId session);
  void Return(SessionId session, const proto::ReturnLocksOp& op);

  // A session is back with what it holds. Answers what it lost.
  void Claim(const Session& claimant, const proto::Hello& hello, bool after_restart, proto::HelloReply* reply);
  // Repeats what a resumed session may have missed.
  void Resumed(SessionId session);
  void SessionLapsed(const Session& session);
  void SessionEnded(SessionId session);
  void InodeGone(InodeId inode);
  // Sessions that have not given back the right to decide in time.
  std::set<SessionId> Overdue() const;

  // For administrators.
  std::vector<InodeId> Delegated() const;
  SessionId DecidedBy(InodeId inode) const;
  void Fill(InodeId inode, proto::LocksResponse* response) const;
  std::vector<locks::Lock> Break(InodeId inode, SessionId session, uint64_t owner);
  proto::LockStatus StatusOf(const locks::Lock& lock, bool waiting) const;

  const locks::LockTable& table() const { return table_; }

 private:
  struct Delegation {
    SessionId session;
    bool recalled = false;
    int64_t deadline_ns = 0;
    std::set<OperationId> waiting;
  };
  // What happened last on a file that several sessions wanted.
  struct Contention {
    SessionId last;
    int alone = 0;  // requests in a row of `last`
  };

  void Tell(const std::vector<locks::LockDecision>& decided);
  void NoteUse(InodeId inode, SessionId session);
  void Contend(InodeId inode, SessionId session);
  void SendRecall(InodeId inode, SessionId session);
  void EndDelegation(InodeId inode);
  // Forgets what its courtesy session holds on the file. The session claims that lock by lock when it returns.
  void RevokeDelegation(InodeId inode);
  void Release(locks::Lock lock);

  const Deps deps_;
  HolderQuestions questions_;
  locks::LockTable table_;
  std::map<InodeId, Delegation> delegations_;
  std::map<SessionId, std::set<InodeId>> delegated_to_;
  std::map<SessionId, std::set<InodeId>> revoked_from_;  // delegations, until the session's next Hello
  std::unordered_map<InodeId, Contention> contended_;  // bounded
  std::deque<InodeId> contended_order_;
};

locks::Lock FromProto(const proto::FileLock& lock, SessionId session);
proto::FileLock ToProto(const locks::Lock& lock);
// "exclusively by session 7"
std::string Describe(const locks::Lock& lock);
// "flock", "ofd" or "posix".
const char* KindOf(const locks::Lock& lock);
// kInvalidArgument for what no kernel asks.
Status CheckLock(const proto::FileLock& lock);

}  // namespace cairn::master
