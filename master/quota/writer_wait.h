// Makes one request wait until the present writers of some files have reported what they wrote. Leases that
// are granted later do not hold it up, so it ends even among busy writers.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class CommitPipeline;
class CreditTable;
class LeaseTable;
class MetaReader;
class Recoveries;
class RoundClock;
class Scheduler;
class SessionRegistry;

// What requests need to deal with quotas.
struct QuotaDeps {
  const RoundClock& time;
  Scheduler& scheduler;
  CommitPipeline& pipeline;
  const MetaReader& meta;
  SessionRegistry& sessions;
  const LeaseTable& leases;
  const Recoveries& recoveries;
  CreditTable& credits;
};

class WriterWait {
 public:
  WriterWait(const QuotaDeps& deps, const Operation& operation) : deps_(deps), operation_(operation) {}

  // Recalls their write leases, also from the requesting session.
  void Add(const std::vector<InodeId>& files);
  // The same for a file, or for all files below a directory.
  void AddTree(InodeId top);
  // If not, the request will be woken.
  bool Done();
  // Whether Done gave up on the recovery of a file whose writer is gone.
  bool incomplete() const { return !pending_.empty(); }
  // After Done: frees the credit of writers that are gone, except where a recovery is under way that this has
  // not waited for.
  void WriteOff(InodeId quota);

 private:
  const QuotaDeps& deps_;
  const Operation& operation_;
  std::vector<std::pair<InodeId, Epoch>> pending_;
  int64_t last_held_ns_ = 0;
  int64_t wake_ns_ = 0;
};

}  // namespace cairn::master
