// Turns a chunk's replicas into fragments. It holds nobody up: any change to the chunk discards the work.
//
//   1. A carrier encodes its replica into fragments on its own disks, under an odd epoch. If it is short of
//      room, another server reads the replica and does that.
//   2. Each holder fetches its fragment from there, durably.
//   3. Another carrier decodes what the holders have stored, and compares it with its own replica.
//   4. The holders begin the next epoch, which marks their fragments as verified.
//   5. The record switches, if the chunk is unchanged and the holders are in different failure domains.
//
// Thread-safety: core thread only.
#pragma once

#include <memory>

#include "master/cold/form_switch.h"
#include "master/state/chunks/cold.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

class Commander;
class SpareRoom;
class Spread;
struct CoreOptions;
class ForgottenWrites;
class FormSwitch;
class IdAllocator;
class RepairManager;
class RoundClock;
class SeedSequence;
class ServerRegistry;

class Cooler {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    SeedSequence& seeds;
    const MetaReader& meta;
    IdAllocator& ids;
    const ServerRegistry& servers;
    Commander& commander;
    const ForgottenWrites& forgotten;
    const RepairManager& repair;
    FormSwitch& forms;
    const Spread& spread;
    SpareRoom& room;
  };

  explicit Cooler(const Deps& deps) : deps_(deps) {}

  // If ok, `done` runs later. kConflict, here or there: the chunk is in use.
  Status Start(ChunkId chunk, const proto::ChunkRecord& record, const ColdGoal& goal, Converted done);

 private:
  struct Job;
  using JobPtr = std::shared_ptr<Job>;
  using Step = void (Cooler::*)(const JobPtr&);

  Status CheckIdle(ChunkId chunk, const proto::ChunkRecord& record) const;
  Status ChooseHolders(Job& job, const ColdGoal& goal, uint64_t seed) const;
  Status ChooseEncoder(Job& job, const ColdCode& code) const;
  Epoch TwoEpochs();
  proto::ChunkCommand Order(const Job& job, proto::ColdCommand::Kind kind,
                            const std::vector<ServerId>& sources) const;
  // `next` runs when all that was sent has succeeded.
  void Send(const JobPtr& job, ServerId server, proto::ChunkCommand command, Step next);
  void Distribute(const JobPtr& job);
  void Verify(const JobPtr& job);
  void Confirm(const JobPtr& job);
  void Switch(const JobPtr& job);
  Status TrySwitch(const Job& job);
  void Finish(const JobPtr& job, const Status& outcome);

  const Deps deps_;
};

}  // namespace cairn::master
