// The ordered log of write batches behind the master's metadata, and the store that it is applied to.
//
// A batch is committed when it survives a crash of this process, and durable when it also survives a loss of
// power. A log outlives the leaders that write to it, one at a time and only through a CommitPipeline:
//
//   BeginTerm -> Append, Append, ... -> the leader is destroyed -> BeginTerm -> ...
//
// Thread-safety: core thread only, except store(), Sync(), leads() and the two indexes.
#pragma once

#include <cstdint>
#include <functional>

#include "master/store/meta_store.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

class MetadataLog {
 public:
  virtual ~MetadataLog() = default;

  // Holds exactly the committed batches.
  virtual const MetaStore& store() const = 0;

  // Commits `batch`, whose last command has the index `last_index`, and empties it. After kNoSpace the batch
  // is unchanged and may be appended again; any other error ends the term.
  virtual Status Append(MetaTxn* batch, uint64_t last_index) = 0;
  // Begins to commit `batch` without waiting. The next Append must be of the same batch, and waits only until
  // AppendIsDecided. Another thread calls `decided` then. False: nothing was begun, so use Append alone.
  virtual bool BeginAppend(const MetaTxn& /*batch*/, const std::function<void()>& /*decided*/) {
    return false;
  }
  virtual bool AppendIsDecided() const { return true; }
  // Returns when everything committed before the call is durable.
  virtual Status Sync() = 0;
  // Asks for the same without waiting.
  virtual void RequestSync() = 0;

  virtual uint64_t committed_index() const = 0;
  virtual uint64_t durable_index() const = 0;
  // True if every commit is durable, so that clients need not keep commands for replay.
  virtual bool durable_on_commit() const = 0;

  // True if other masters share the log, so that one of them may take over.
  virtual bool replicated() const { return false; }
  // Called before every release of output, and at least every 200 ms. Renews the leadership if that is due.
  // Ok only while no other master can lead; an error ends the term.
  virtual Status ConfirmLeadership() { return Status::Ok(); }
  // The same check without I/O, for output that does not pass through a commit.
  virtual bool leads() const { return true; }

  // Finds out whether committed batches may have been lost since the last term. The log may add records of
  // its own to `batch`, which must be durable before anything is answered.
  virtual void BeginTerm(MetaTxn* batch) = 0;
  // True from a BeginTerm that suspects such a loss until TailRecovered.
  virtual bool tail_may_be_missing() const = 0;
  // Records in `batch` that the replay of lost unsynced changes is complete.
  virtual void TailRecovered(MetaTxn* batch) = 0;
};

}  // namespace cairn::master
