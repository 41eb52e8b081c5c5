// ChunkTroubleOp: a report for repair, or the configuration procedure on behalf of a writer that is below W,
// or takes members back.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "master/requests/request_op.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class ChunkEvidence;
class ChunkHistory;
class CommitPipeline;
class MemberChooser;
class MetaReader;
class Reconfigurations;
class RefusalLog;
class RepairManager;
class ReplicaAudit;
class RequestMetrics;
class RoundClock;
class Scheduler;
class SeedSequence;
class ServerRegistry;
struct CoreOptions;

class ChunkTroubleRequestOp final : public RequestOp {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    SeedSequence& seeds;
    RequestMetrics& metrics;
    Scheduler& scheduler;
    const CommitPipeline& pipeline;
    const MetaReader& meta;
    const ServerRegistry& servers;
    ChunkHistory& history;
    ChunkEvidence& evidence;
    MemberChooser& chooser;
    Reconfigurations& reconfigurations;
    ReplicaAudit& audit;
    RepairManager& repair;
    RefusalLog& refusals;
  };

  ChunkTroubleRequestOp(const Deps& deps, const RequestOp::Deps& base, SessionId asking,
                        proto::Request request)
      : RequestOp(base, asking, std::move(request)), deps_(deps) {}

 protected:
  Progress Try() override;

 private:
  void NoteTroubles();
  std::vector<ServerId> ChooseMembers(const proto::ChunkRecord& record, std::string* problem);
  Status TakeBack(const proto::ChunkRecord& record, std::function<void(const Status&)> done);

  const Deps& deps_;
  bool noted_ = false;
  bool running_ = false;
  bool finished_ = false;
  Status outcome_;
  int64_t deadline_ns_ = 0;
};

}  // namespace cairn::master
