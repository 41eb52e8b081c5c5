// Answers `cairn loss`.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class ChunkAdmin;
class Commander;
class HistoryGate;
class LossFinder;
class MetaReader;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;
struct CoreOptions;

class LossAdmin {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    const MetaReader& meta;
    const ServerRegistry& servers;
    Commander& commander;
    const HistoryGate& gate;
    const ReplicaAudit& audit;
    const RepairManager& repair;
    LossFinder& losses;
    ChunkAdmin& chunk_admin;
  };

  explicit LossAdmin(const Deps& deps) : deps_(deps) {}

  proto::LossesResponse AnswerLosses(const proto::LossesRequest& request);
  // AcceptLoss, unless a server has a copy in quarantine, which accepting would destroy.
  void AnswerAcceptLoss(const proto::AcceptLossRequest& request,
                        std::function<void(proto::AcceptLossResponse)> done);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
