// Answers `cairn quarantine`.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class Commander;
class EventLog;
class ForgottenWrites;
class IdAllocator;
class MetaReader;
class Reconfigurations;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;
struct CoreOptions;

class QuarantineAdmin {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    const MetaReader& meta;
    IdAllocator& ids;
    EventLog& events;
    const ServerRegistry& servers;
    Commander& commander;
    ForgottenWrites& forgotten;
    Reconfigurations& reconfigurations;
    ReplicaAudit& audit;
    RepairManager& repair;
  };

  explicit QuarantineAdmin(const Deps& deps) : deps_(deps) {}

  void AnswerQuarantine(const proto::QuarantineRequest& request,
                        std::function<void(proto::QuarantineResponse)> done);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
