// Collects the answer to `cairn status`.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <utility>

#include "master/state/events.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class CapacityHistory;
class ColdKeeper;
class CommitPipeline;
class ContentComparer;
class HealthWatch;
class LeaseTable;
class MachineRegistry;
class MetaReader;
class MetadataAdmin;
class Rebalancer;
class RepairManager;
class RequestMetrics;
class RollbackAdmin;
class RoundClock;
class ServerKeeper;
class ServerRegistry;
class SessionRegistry;
class SpaceGuard;
class VolumeAdmin;
struct CoreOptions;
struct TermIdentity;

class StatusAdmin {
 public:
  struct Deps {
    const CoreOptions& options;
    const TermIdentity& identity;
    const RoundClock& time;
    const RequestMetrics& metrics;
    const CommitPipeline& pipeline;
    const MetaReader& meta;
    const SpaceGuard& space;
    const ServerRegistry& servers;
    SessionRegistry& sessions;
    const RepairManager& repair;
    Rebalancer& rebalancer;
    HealthWatch& health;
    ServerKeeper& server_keeper;
    MetadataAdmin& metadata_admin;
    const VolumeAdmin& volume_admin;
    ContentComparer& comparer;
    const LeaseTable& leases;
    const ColdKeeper& cold;
    const RollbackAdmin& rollbacks;
    const MachineRegistry& machines;
    CapacityHistory& capacity;
  };

  explicit StatusAdmin(const Deps& deps) : deps_(deps) {}

  // `source` returns a judged group (JudgeMasterGroup) and must not block.
  void SetMasterGroupSource(std::function<proto::MasterGroupStatus()> source) {
    master_group_ = std::move(source);
  }

  void FillStatus(proto::StatusResponse* response);
  void AddHistory(proto::StatusResponse* response) const;
  // Call periodically.
  void RecordCapacity();

 private:
  const Deps deps_;
  std::function<proto::MasterGroupStatus()> master_group_;
};

proto::Event ToProto(const NumberedEvent& event);

}  // namespace cairn::master
