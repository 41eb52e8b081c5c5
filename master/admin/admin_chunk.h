// Explains the state of one chunk, and accepts its loss.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class ColdKeeper;
class Warmer;
class FormAdoption;
class ChunkHistory;
class Commander;
class CommitPipeline;
class Deletes;
class EventLog;
class HistoryGate;
class LossFinder;
class MemberChooser;
class MetaReader;
class Reconfigurations;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;
class Timers;

class ChunkAdmin {
 public:
  // Of ExplainChunkResponse.chunks_of_inode. The caller counts a larger file off the core thread.
  static constexpr size_t kMostChunksCounted = 4096;

  struct Deps {
    const RoundClock& time;
    Timers& timers;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    Commander& commander;
    const HistoryGate& gate;
    ChunkHistory& history;
    MemberChooser& chooser;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
    const ReplicaAudit& audit;
    RepairManager& repair;
    LossFinder& losses;
    FormAdoption& forms;
    Warmer& warmer;
    const ColdKeeper& cold;
  };

  explicit ChunkAdmin(const Deps& deps) : deps_(deps) {}

  // Asks every member what it has, then answers.
  void ExplainChunk(const proto::ExplainChunkRequest& request,
                    std::function<void(proto::ExplainChunkResponse)> done);
  void AcceptLoss(const proto::AcceptLossRequest& request,
                  std::function<void(proto::AcceptLossResponse)> done);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
