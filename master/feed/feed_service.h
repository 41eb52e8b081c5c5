// The change feeds within one term: makes the operations for FeedRequests, wakes watchers, and trims.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>

#include "master/requests/request_op.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class LeaseBroker;
class Timers;

class FeedService {
 public:
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    SessionRegistry& sessions;
    LeaseTable& leases;
    LeaseBroker& broker;
    const RequestOp::Deps& base;
  };

  explicit FeedService(const Deps& deps) : deps_(deps) {}

  std::unique_ptr<Operation> MakeOperation(SessionId session, proto::Request request);
  // Wakes the operation once the feed has entries beyond `last`, and at the latest within a second.
  void AwaitEntries(uint64_t volume, uint64_t last, OperationId operation);
  // After the round's commands.
  void OnRound();
  void Tick();

 private:
  struct Watchers {
    uint64_t last = 0;
    std::set<OperationId> operations;
  };

  void WakeWatchers();
  void Trim();

  const Deps deps_;
  std::map<uint64_t, Watchers> watchers_;  // by volume
  uint64_t seen_index_ = 0;                // of the log
  bool wake_scheduled_ = false;
  bool trimming_ = false;
  int64_t next_tick_ns_ = 0;
};

}  // namespace cairn::master
