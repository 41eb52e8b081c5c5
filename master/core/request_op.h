// Operations that answer one request of a session.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "master/cluster/forgotten_writes.h"
#include "master/core/core.h"
#include "master/core/delete_procedure.h"
#include "master/core/operation.h"
#include "master/repair/roll_call.h"
#include "proto/cairn/log.pb.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class RequestOp : public Operation {
 public:
  RequestOp(SessionId asking, proto::Request request) : request_(std::move(request)) { session = asking; }
  Progress Step(Core& core) override;
  void OnSessionEnded(Core& core) override { ended_ = true; }

 protected:
  // One evaluation from the start. The session is alive.
  virtual Progress Try(Core& core) = 0;
  // The session is gone: give up what was begun.
  virtual void Abandon(Core& core) {}
  // False: carrying it out after it was refused would do no harm.
  virtual bool Changes() const { return true; }

  Progress Reply(Core& core, proto::Reply reply);
  Progress Fail(Core& core, const Status& status);
  // False while another operation has the inode to itself, or its last writer is being recovered: `this`
  // waits for it. When that takes longer than the write timeout, *failure says what it waited for.
  bool Available(Core& core, InodeId inode, Status* failure);
  // The same for those who only look at it: what a writer that vanished had acknowledged is known after its recovery.
  bool Recovered(Core& core, InodeId inode, Status* failure);
  // No place for a chunk because too few servers are up: true while it is worth waiting for them (they may
  // just restart).
  bool WaitsForServers(Core& core, const Status& placement);
  // A chunk's configuration is just being changed (kBusy): true while it is worth waiting for the end of
  // that.
  bool WaitsForProcedure(Core& core, const proto::Reply& reply);
  // Whoever is given chunks [first, first + count) of the file to write to has to wait: what a configuration says of one is not on disk
  // yet, so that nobody may be told; or a loss of power may have hidden what its members have. Nothing: it need not.
  std::optional<Progress> WaitForRecord(Core& core, InodeId inode, uint64_t first, uint32_t count);
  // False while there is a doubt whether what the record says is the last that was written: `this` is woken. When that takes longer than
  // the write timeout, *failure says why.
  bool Decided(Core& core, InodeId inode, const std::optional<ForgottenWrites::Doubt>& doubt, Status* failure);
  // Places the chunks that the preview asked for; `parent` stands for an inode that does not exist yet.
  // kNoQuorum also if a chunk that it opens has too few members that answer.
  Status AddPlacements(Core& core, const Effects& effects, InodeId parent, proto::LogCommand* command);
  // Asks the chunk's members whether they are there; their answers wake `this`. True while answers that would let it be opened are missing.
  bool CallRoll(Core& core, ChunkId chunk);
  proto::LogCommand NewCommand() const;
  void WakeAfter(Core& core, int64_t nanos);

  const proto::Request request_;

 private:
  bool Unblocked(Core& core, InodeId inode, bool blocked, Status* failure);

  bool ended_ = false;
  int64_t taken_up_ns_ = 0;  // 0: not yet
  int64_t blocked_since_ns_ = 0;
  InodeId blocked_by_;
  int64_t busy_since_ns_ = 0;  // a procedure for a chunk
  int64_t undecided_since_ns_ = 0;
  int64_t unplaced_since_ns_ = 0;
  RollCall roll_;
};

// Reads: answered from the metadata; where attributes or layout are shown, a writer elsewhere is lowered
// first so that they are right.
class ReadOp final : public RequestOp {
 public:
  using RequestOp::RequestOp;

 protected:
  bool Changes() const override { return false; }
  Progress Try(Core& core) override;

 private:
  Progress TryLookup(Core& core);
  Progress TryGetAttr(Core& core);
  Progress TryReadDir(Core& core);
  Progress TryLayout(Core& core);
  Progress TryGetXattr(Core& core);
  Progress TryStatFs(Core& core);
};

// Changes of the namespace: recalls what others hold, deletes by quorum where a file loses its last name,
// applies.
class MutationOp final : public RequestOp {
 public:
  using RequestOp::RequestOp;
  Progress Step(Core& core) override;
  std::string WaitReason() const override;

 protected:
  Progress Try(Core& core) override;
  void Abandon(Core& core) override;

 private:
  bool BuildCommand(proto::LogCommand* command) const;
  bool NeedsRecalls() const;
  bool FreesSpace() const;
  InodeId ParentForPlacement() const;
  bool Unimpeded(Core& core, const Effects& effects, Status* failure);
  bool StillImpeded(Core& core);
  // Answers why it cannot begin now; empty: it has.
  std::string StartDelete(Core& core, const Effects& effects);
  void TakePrepared(Core& core, const Effects& effects);
  void UnlockVictims(Core& core);
  // What makes a new inode rarely has to wait for anybody: nullopt if it has to, and everything is as before.
  std::optional<Progress> CreateAtOnce(Core& core, const proto::LogCommand& command);
  // The same for the unlink of a file whose tombstones are there already.
  std::optional<Progress> UnlinkAtOnce(Core& core, proto::LogCommand& command);
  // And for what removes no file.
  std::optional<Progress> ChangeAtOnce(Core& core, proto::LogCommand& command);
  Progress ApplyNow(Core& core, const Effects& preview, proto::LogCommand command);
  // `touched`: whose waiters may go on. Takes the reply out of `result`.
  Progress Applied(Core& core, const Effects& touched, ApplyResult& result);

  std::shared_ptr<DeleteProcedure> procedure_;
  std::map<InodeId, bool> impeded_;  // where others held what was in the way; whether the file is being deleted
  std::vector<InodeId> victims_;  // locked during the quorum delete
  std::vector<InodeId> directories_;  // that the change concerns, for as long as the delete is prepared
  int64_t held_up_since_ns_ = 0;      // the delete cannot begin
  bool tried_at_once_ = false;
};

// LeaseOp.
class LeaseRequestOp final : public RequestOp {
 public:
  using RequestOp::RequestOp;

 protected:
  Progress Try(Core& core) override;

 private:
  Progress GrantWrite(Core& core, InodeId inode);
  // Places what the command needs and applies it; nullopt: it was applied.
  std::optional<Progress> ApplyPlaced(Core& core, InodeId inode, proto::LogCommand command);
  Result<proto::LayoutResult> WantedLayout(Core& core, InodeId inode) const;
  Progress Answer(Core& core, InodeId inode);
  Status EmptyWithoutRoom(Core& core, InodeId inode);
  bool AwaitsRoll(Core& core, InodeId inode);

  bool truncated_ = false;
  int64_t roll_until_ns_ = 0;
  uint64_t emptied_index_ = 0;  // log index of EmptyWithoutRoom
};

// LockOp, TestLockOp, CancelLockOp, ReturnLocksOp.
class FileLockOp final : public RequestOp {
 public:
  using RequestOp::RequestOp;

 protected:
  Progress Try(Core& core) override;

 private:
  Progress Lock(Core& core);
  Progress Test(Core& core);
};

// ReleaseOp, WriteBackOp, CloseOrphansOp, SyncOp, AccessedOp: need no recall of others.
class WriterOp final : public RequestOp {
 public:
  using RequestOp::RequestOp;

 protected:
  Progress Try(Core& core) override;

 private:
  Progress Release(Core& core);
  Progress WriteBack(Core& core);
  Progress Sync(Core& core);
  Progress Accessed(Core& core);

  uint64_t wait_index_ = 0;
  std::optional<proto::Reply> written_back_;  // applied; the answer waits for the disk
};

// ChunkTroubleOp: a report for repair, or the configuration procedure on behalf of a writer that is below W, or takes members back.
class ChunkTroubleRequestOp final : public RequestOp {
 public:
  using RequestOp::RequestOp;

 protected:
  Progress Try(Core& core) override;

 private:
  void NoteTroubles(Core& core);
  std::vector<ServerId> ChooseMembers(Core& core, const proto::ChunkRecord& record, std::string* problem);
  Status TakeBack(Core& core, const proto::ChunkRecord& record, std::function<void(const Status&)> done);

  bool noted_ = false;
  bool running_ = false;
  bool finished_ = false;
  Status outcome_;
  int64_t deadline_ns_ = 0;
};

// A holder gave its write lease back (recall answered, released) with or without a last commit: applies what
// it says, lets the lease end, and starts the recovery of chunks that it left unresolved. `keep` is what the
// holder goes on with.
void TakeBackWriteLease(Core& core, InodeId inode, SessionId session, Epoch number, LeaseMode keep,
                        const proto::InodeCommit* commit);
// Remembers, or forgets, that a session without a lease has the inode open.
void NoteOpen(Core& core, SessionId session, InodeId inode, bool still_open);

}  // namespace cairn::master
