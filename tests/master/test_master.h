// A leader over a local log, without threads or a network, and shorthands for what tests look at most. The
// test runs the rounds and says when the log is durable.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "master/leader/components.h"
#include "master/leader/leader.h"
#include "master/log/local_log.h"

namespace cairn::master {

class TestMaster {
 public:
  TestMaster(const CoreOptions& options, MetaStore* store, const Clock* clock)
      : options_(options),
        store_(store),
        clock_(clock),
        log_(store, {.sync_always = options.metadata_sync_always, .boot_id = options.boot_id}),
        leader_(std::in_place, options, &log_, clock) {}

  Status Start() { return leader_->Start(); }
  // Replaces the leader by one that writes to `log`: log() itself, or a wrapper of it.
  Status NewTerm(MetadataLog* log) { return leader_.emplace(options_, log, clock_).Start(); }
  // Unlike in production, a round beyond its limit is an error.
  Status RunOnce(int64_t max_wait_ns) {
    CAIRN_RETURN_IF_ERROR(leader_->RunOnce(max_wait_ns));
    if (!parts().budget.exceeded()) return Status::Ok();
    return {StatusCode::kResourceExhausted,
            "one round touched " + std::to_string(parts().budget.used()) + " keys"};
  }
  Status Finish() { return leader_->Finish(); }
  int64_t NextWakeup() const { return leader_->NextWakeup(); }
  bool Post(std::function<void(TestMaster&)> call) {
    return inbox().Post([this, call = std::move(call)] { call(*this); });
  }

  MetaStore& store() { return *store_; }
  LocalLog& log() { return log_; }
  uint64_t committed_index() const { return log_.committed_index(); }
  uint64_t durable_index() const { return log_.durable_index(); }

  Components& parts() { return leader_->parts(); }
  const MetaReader& txn() { return parts().meta; }
  ApplyResult Apply(proto::LogCommand& command) { return parts().pipeline.Apply(command); }
  uint64_t log_index() { return parts().pipeline.log_index(); }
  const std::string& cluster_id() { return parts().identity.cluster_id; }
  uint64_t incarnation() { return parts().identity.incarnation; }
  int64_t now() { return parts().time.now(); }
  int64_t wall() { return parts().time.wall(); }
  EventQueue& inbox() { return parts().inbox; }
  const CoreOptions& options() { return parts().options; }
  IdAllocator& ids() { return parts().ids; }
  ServerRegistry& servers() { return parts().servers; }
  SessionRegistry& sessions() { return parts().sessions; }
  LeaseTable& leases() { return parts().leases; }
  LogTail& tail() { return parts().tail; }
  EventLog& events() { return parts().events; }
  ForgottenWrites& forgotten() { return parts().forgotten; }
  Erasure& erasure() { return parts().erasure; }
  ReplicaAudit& audit() { return parts().audit; }
  RepairManager& repair() { return parts().repair; }
  Rebalancer& rebalancer() { return parts().rebalancer; }
  ServerKeeper& server_keeper() { return parts().server_keeper; }
  DeleteAhead& delete_ahead() { return parts().delete_ahead; }

 private:
  const CoreOptions options_;
  MetaStore* const store_;
  const Clock* const clock_;
  LocalLog log_;
  std::optional<Leader> leader_;
};

}  // namespace cairn::master
