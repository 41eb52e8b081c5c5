// Turns a chunk's fragments back into replicas, under the same id and a higher epoch. Each new member decodes
// the stripe for itself. The record switches with W replicas, and the fragments go when repair has made N.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <memory>

#include "master/cold/form_switch.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class Commander;
class CommitPipeline;
class SpareRoom;
struct CoreOptions;
class EventLog;
class FormSwitch;
class IdAllocator;
class LeaseBroker;
class RoundClock;
class Scheduler;
class SeedSequence;
class ServerRegistry;
class SessionSender;
class Stripes;
struct CommandOutcome;

class Warmer {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    SeedSequence& seeds;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    IdAllocator& ids;
    EventLog& events;
    const ServerRegistry& servers;
    Commander& commander;
    SessionSender& to_sessions;
    LeaseBroker& broker;
    const Stripes& stripes;
    FormSwitch& forms;
    SpareRoom& room;
  };
  enum class Purpose : uint8_t { kPolicy, kWriter, kAcceptedLoss };

  explicit Warmer(const Deps& deps) : deps_(deps) {}

  // Replaces a warming that is under way. If ok, `done` runs later.
  Status Start(ChunkId chunk, Purpose purpose, Converted done);
  // As ChunkForks::Await.
  Status Await(ChunkId chunk, const Operation& request);
  // Tells writers that their chunks advance, and stops waiting for servers that do not.
  void Tick();

 private:
  struct Job;
  using JobPtr = std::shared_ptr<Job>;

  Status ChooseMembers(Job& job) const;
  void Send(const JobPtr& job);
  void OnAnswer(const JobPtr& job, ServerId server, const CommandOutcome& outcome);
  Status TrySwitch(const Job& job);
  void Finish(const JobPtr& job);
  void Watch(const JobPtr& job);

  const Deps deps_;
  std::map<ChunkId, JobPtr> jobs_;  // also those that have just failed
};

}  // namespace cairn::master
