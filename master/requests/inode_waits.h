// Makes one request wait, within its WaitLimit, until a file may be used. A check that returns false
// has either arranged to wake the request or set *failure.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <optional>

#include "master/chunks/forgotten_writes.h"
#include "master/requests/wait_limit.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class CommitPipeline;
class DeleteAhead;
class MetaReader;
class PowerCutWatch;
class Reconfigurations;
class Recoveries;
class RefusalLog;
class RoundClock;
class Scheduler;
class SessionRegistry;
struct CoreOptions;

class InodeWaits {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    const SessionRegistry& sessions;
    ForgottenWrites& forgotten;
    const Reconfigurations& reconfigurations;
    const Recoveries& recoveries;
    RefusalLog& refusals;
    DeleteAhead& delete_ahead;
    PowerCutWatch& power_cuts;
  };

  InodeWaits(const Deps& deps, const Operation& operation, WaitLimit& limit)
      : deps_(deps), operation_(operation), limit_(limit) {}

  // False while another operation has the inode to itself, or its last writer is being recovered: the request
  // waits for it. When that takes longer than the limit, *failure says what it waited for.
  bool Available(InodeId inode, Status* failure);
  // The same for readers: a vanished writer's acknowledged data is known only after its recovery.
  bool Recovered(InodeId inode, Status* failure);
  // True while chunks that were cut off the file are dropped; the request is woken after that. It has no
  // limit, because it needs no chunkserver. Available, Recovered and RecordSettled include it.
  bool AwaitsCut(InodeId inode);
  // Whether chunks [first, first + count) may be opened for writing. False while a new replica set is not
  // durable yet, or a power cut may have left a record out of date.
  bool RecordSettled(InodeId inode, uint64_t first, uint32_t count, Status* failure);
  // False while replicas may have newer writes than the record; the request is woken later. After the time
  // limit, *failure says why.
  bool Decided(InodeId inode, const std::optional<ForgottenWrites::Doubt>& doubt, Status* failure);
  // True while a power cut may have taken the file's end, or a chunk in [first, first + count). The request
  // is woken, and goes on without an error if that takes long. Decided and RecordSettled include it.
  bool AwaitsRollback(InodeId inode, uint64_t first = 0, uint32_t count = 0);
  // The same for a new writer of chunk `index`, who would leave zeros before its append if the end is lost.
  bool AwaitsEnd(InodeId inode, uint64_t index);
  // False: Decided has nothing to wait for.
  bool AnyDoubt() const;

 private:
  bool AwaitsActivation(InodeId inode);
  bool WaitAWhile();

  bool Unblocked(InodeId inode, bool blocked, Status* failure);

  const Deps& deps_;
  const Operation& operation_;
  WaitLimit& limit_;
  int64_t blocked_since_ns_ = 0;
  InodeId blocked_by_;
  int64_t undecided_since_ns_ = 0;
  int64_t rollback_since_ns_ = 0;
};

}  // namespace cairn::master
