// Takes leases back from their holders, and records what they wrote and still have open.
//
// Thread-safety: core thread only.
#pragma once

#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {

class CommitPipeline;
class LeaseBroker;
class MetaReader;
class Recoveries;
class RoundClock;
class SizeChanges;
class Timers;
struct CoreOptions;

class LeaseReturns {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    SessionRegistry& sessions;
    LeaseTable& leases;
    LeaseBroker& broker;
    Recoveries& recoveries;
    const SizeChanges& size_changes;
  };

  explicit LeaseReturns(const Deps& deps) : deps_(deps) {}

  void OnRecallReply(Session& session, const proto::RecallReply& reply);
  // Ends a write lease that its holder has returned: applies `commit`, if any, and starts recovering the
  // chunks that it leaves unresolved. The holder keeps a lease of mode `keep`.
  void TakeBackWriteLease(InodeId inode, SessionId session, Epoch number, LeaseMode keep,
                          const proto::InodeCommit* commit);
  // A client that missed the answer to its write-back claims the leases from a restarted master, and holds
  // them again when it repeats the request. This ends them once more.
  void OnRepeatedWriteBack(SessionId session, const proto::WriteBackOp& op, const proto::Reply& stored);
  // Remembers, or forgets, that a session without a lease has the inode open.
  void NoteOpen(SessionId session, InodeId inode, bool still_open);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
