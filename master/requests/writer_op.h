// ReleaseOp, WriteBackOp, CloseOrphansOp, SyncOp, AccessedOp: need no recall of others.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "master/requests/request_op.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class CommitPipeline;
class LeaseBroker;
class LeaseReturns;
class LeaseTable;
class MetaReader;
class Scheduler;
class SessionSender;
class SizeChanges;
class SpaceGuard;

class WriterOp final : public RequestOp {
 public:
  struct Deps {
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    const SpaceGuard& space;
    const LeaseTable& leases;
    SessionSender& to_sessions;
    LeaseBroker& broker;
    const SizeChanges& size_changes;
    LeaseReturns& lease_returns;
  };

  WriterOp(const Deps& deps, const RequestOp::Deps& base, SessionId asking, proto::Request request)
      : RequestOp(base, asking, std::move(request)), deps_(deps) {}

 protected:
  Progress Try() override;

 private:
  Progress Release();
  Progress WriteBack();
  Progress Sync();
  Progress Accessed();

  const Deps& deps_;
  uint64_t wait_index_ = 0;
  std::optional<proto::Reply> written_back_;  // applied; the answer waits for the disk
};

}  // namespace cairn::master
