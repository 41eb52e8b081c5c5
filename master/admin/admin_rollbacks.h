// Shows administrators the files that lost unsynced writes in a power cut, and dismisses them.
//
// Thread-safety: core thread only.
#pragma once

#include "common/status.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class HistoryGate;
class MetaReader;
class PowerCutWatch;

class RollbackAdmin {
 public:
  struct Deps {
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const HistoryGate& gate;
    const PowerCutWatch& power_cuts;
  };

  explicit RollbackAdmin(const Deps& deps) : deps_(deps) {}

  proto::RollbacksResponse AnswerRollbacks(const proto::RollbacksRequest& request);
  void FillStatus(proto::StatusResponse* status) const;

 private:
  Status FillPage(const proto::RollbacksRequest& request, proto::RollbacksResponse* response);

  const Deps deps_;
};

}  // namespace cairn::master
