// Carries out what a check of the metadata planned (state/fsck_plan.h), one command after the other: recalls what clients hold of the
// inodes concerned, waits for procedures on the chunks concerned, applies, and writes down who asked for it.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "master/runtime/operation.h"
#include "master/state/fsck_plan.h"
#include "master/state/state_machine.h"

namespace cairn::master {

class CommitPipeline;
class Deletes;
class EventLog;
class IdAllocator;
class LeaseBroker;
class Reconfigurations;
class RoundClock;
class Scheduler;
class SessionRegistry;

// Fills in outcome and words of the problem by what the state machine answered. `done`: what an applied command means.
void SetOutcome(const proto::Reply& reply, proto::FsckOutcome done, proto::FsckProblem* problem);

class MetadataRepairer {
 public:
  using Done = std::function<void(std::vector<proto::FsckProblem>)>;

  struct Deps {
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    IdAllocator& ids;
    EventLog& events;
    const SessionRegistry& sessions;
    LeaseBroker& broker;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
  };

  explicit MetadataRepairer(const Deps& deps) : deps_(deps) {}

  // `done` gets the outcomes once they are durable. `by` names the operator.
  void Start(std::vector<PlannedRepair> repairs, std::string by, Done done);

 private:
  const Deps deps_;
};

class RepairMetadataOp final : public Operation {
 public:
  using Done = MetadataRepairer::Done;

  RepairMetadataOp(const MetadataRepairer::Deps& deps, std::vector<PlannedRepair> repairs, std::string by, Done done)
      : deps_(deps), repairs_(std::move(repairs)), by_(std::move(by)), done_(std::move(done)) {}
  Progress Step() override;
  std::string WaitReason() const override { return "a repair of the metadata waits for recalls"; }

 private:
  // False: `this` waits for what stands against the change.
  bool Unimpeded(const PlannedRepair& repair, const Effects& effects);
  void Apply(PlannedRepair& repair, proto::LogCommand command);

  const MetadataRepairer::Deps& deps_;
  std::vector<PlannedRepair> repairs_;
  const std::string by_;
  const Done done_;
  size_t next_ = 0;
};

}  // namespace cairn::master
