// The gRPC service of the master: it only moves messages between the network and the core's inbox. Only the
// .cc files here see gRPC.
//
// Thread-safety: used by gRPC's threads.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "master/service/metadata_checks.h"

namespace grpc {
class Service;
}

namespace cairn::master {

class AdminGate;
class ActivityAdmin;
class ChunkAdmin;
class CommitPipeline;
class EventLog;
class EventQueue;
class HistoryGate;
class Leadership;
class LockAdmin;
class LossAdmin;
class MetaReader;
class MetaStore;
class MetadataAdmin;
class OpenCalls;
class PolicyChecker;
class QuarantineAdmin;
class QuotaAdmin;
class SnapshotService;
class Rebalancer;
class RefusalLog;
class ReplicaAudit;
class ReplicaChecker;
class RollbackAdmin;
class SecurityAdmin;
class ServerAdmin;
class ServerRegistry;
class SessionAdmin;
class SettingsAdmin;
class StatusAdmin;
class TopologyAdmin;
class TrashAdmin;
class VolumeAdmin;
struct MasterContext;

// The components that answer the calls.
struct AdminRoutes {
  EventQueue& inbox;
  CommitPipeline& pipeline;
  const MetaReader& meta;
  const ServerRegistry& servers;
  const HistoryGate& gate;
  ReplicaChecker& replica_checker;
  const ReplicaAudit& audit;
  Rebalancer& rebalancer;
  PolicyChecker& policy_checker;
  const RefusalLog& refusals;
  MetadataAdmin& metadata_admin;
  StatusAdmin& status_admin;
  SessionAdmin& session_admin;
  LockAdmin& lock_admin;
  ServerAdmin& server_admin;
  TopologyAdmin& topology_admin;
  ChunkAdmin& chunk_admin;
  LossAdmin& loss_admin;
  RollbackAdmin& rollback_admin;
  QuarantineAdmin& quarantine_admin;
  SecurityAdmin& security_admin;
  VolumeAdmin& volume_admin;
  QuotaAdmin& quota_admin;
  SnapshotService& snapshots;
  TrashAdmin& trash_admin;
  ActivityAdmin& activity_admin;
  SettingsAdmin& settings_admin;
  EventLog& events;
  MetaStore& store;
};

// For one leader. Destroy it after the leader's last round and before the leader: that fails the calls that are still open.
std::unique_ptr<grpc::Service> MakeAdminService(const AdminRoutes& routes, const MetadataChecks::Deps& checks,
                                                OpenCalls& calls);

// The two services of the process. They must outlive the gRPC server.
std::unique_ptr<grpc::Service> MakeAdminRouter(MasterContext& context, const Leadership& leadership, const AdminGate& gate);
std::unique_ptr<grpc::Service> MakeMasterService(MasterContext& context, Leadership& leadership, const AdminGate& gate);

}  // namespace cairn::master
