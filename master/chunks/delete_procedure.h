// Runs a quorum delete (common/replication/deletion.h) for the chunks of one file: sends prepare-delete to
// all members, and after a refusal takes the tombstones back until every member that can be reached
// acknowledged it.
//
//   auto procedure = deletes.Start(chunks, timeout_ns, wake);   // wake: an operation to step on news
//   procedure->state() == kReady   -> apply the command, procedure->Committed()
//   procedure->state() == kRefused -> procedure->refusal() names who did not confirm; the abort goes on by itself
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "common/replication/deletion.h"
#include "common/status.h"
#include "master/runtime/inode_queue.h"

namespace cairn::master {

class ChunkHistory;
class Commander;
class DeleteProcedure;
class IdAllocator;
class MetaReader;
class Reconfigurations;
class RoundClock;
class Scheduler;
class ServerRegistry;
class Timers;
class LeaseBroker;
class PagedDelete;
struct CoreOptions;
struct Effects;

// The deletes under way, at most one per chunk.
class Deletes {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    const MetaReader& meta;
    IdAllocator& ids;
    const ServerRegistry& servers;
    Commander& commander;
    ChunkHistory& history;
    Reconfigurations& reconfigurations;
    LeaseBroker& broker;
  };

  explicit Deletes(const Deps& deps) : deps_(deps) {}

  // Precondition: the chunks exist, and no configuration procedure runs for them.
  std::shared_ptr<DeleteProcedure> Start(const std::vector<ChunkId>& chunks, int64_t timeout_ns, OperationId wake);
  // For all that a previewed command deletes, large files included (paged_delete.h). Precondition: as above, and none of those is Paging.
  std::shared_ptr<DeleteProcedure> StartFor(const Effects& preview, int64_t timeout_ns, OperationId wake);
  // True while the tombstones of a large file are being collected. It must not get new chunks then.
  bool Paging(InodeId inode) const { return paged_.contains(inode); }
  // So many tombstones are awaited that deletes in the background should not add to them.
  bool Saturated() const;
  // A server is up again: procedures that wait for it go on.
  void OnServerUp(ServerId server);
  // Takes back a tombstone found on a replica of a chunk that is still referenced (after a crash of the
  // master).
  void AbortStray(ChunkId chunk, ServerId server, Epoch epoch = {});
  // True while tombstones of the chunk are being prepared or taken back.
  bool Concerns(ChunkId chunk);
  // May a new delete of the chunk start? One that is still taking tombstones back gives way: the new one's
  // epochs are higher, so its prepare or its own abort replaces whatever the old one left.
  bool MayStart(ChunkId chunk);

  // Called by a procedure that has ended. May destroy it.
  void Unregister(DeleteProcedure& procedure);

 private:
  friend class DeleteProcedure;  // ends its entries of paged_

  bool InPagedDelete(ChunkId chunk) const;

  const Deps deps_;
  std::map<InodeId, const PagedDelete*> paged_;
  std::map<ChunkId, std::shared_ptr<DeleteProcedure>> running_;
};

class DeleteProcedure : public std::enable_shared_from_this<DeleteProcedure> {
 public:
  enum class State : uint8_t { kPreparing, kReady, kRefused };

  State state() const { return state_; }
  const Status& refusal() const { return refusal_; }
  const std::vector<ChunkId>& chunks() const { return chunks_; }
  // Whether this is still what the command deletes.
  bool Matches(const Effects& preview) const;
  // For LogCommand.all_tombstoned.
  bool all_tombstoned() const;
  void Committed();
  // Gives up although the time has not come (the world changed meanwhile).
  void Refuse();
  // The same for tombstones that nobody has asked for yet.
  void TakeBack();
  // Somebody asks for what was prepared ahead (delete_ahead.h): `wake` is the operation to step, from now on it has `timeout_ns`.
  void TakeOver(int64_t timeout_ns, OperationId wake);

 private:
  friend class Deletes;  // starts, supersedes and resumes it

  DeleteProcedure(Deletes& owner, const Deletes::Deps& deps, std::vector<ChunkId> chunks, OperationId wake);
  void Prepare();
  void PrepareAgain();
  void Perform();
  void OnPrepared();
  void SetDeadline(int64_t timeout_ns);
  void OnDeadline();
  void RetryAborts();
  void EndIfDone();
  void OnPagesDecided(const Status& outcome);
  PagedDelete* TakePaged();

  Deletes& owner_;
  const Deletes::Deps& deps_;
  std::vector<ChunkId> chunks_;  // sorted
  std::vector<InodeId> large_files_;
  PagedDelete* paged_ = nullptr;  // of those; the scheduler owns it, and it lasts until it is told the outcome
  bool pages_confirmed_ = false;
  OperationId wake_;  // 0: nobody waits yet
  std::optional<replication::QuorumDelete> decision_;
  State state_ = State::kPreparing;
  Status refusal_;
  int64_t started_ns_ = 0;
  int64_t deadline_ns_ = 0;
  bool retry_armed_ = false;
  bool again_armed_ = false;
  bool any_coded_ = false;
  bool superseded_ = false;
};

}  // namespace cairn::master
