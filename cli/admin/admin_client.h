// AdminService as plain calls that return Result. The only file of the CLI that knows gRPC is
// admin_client.cc. Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "common/status.h"
#include "proto/cairn/admin.pb.h"
#include "proto/cairn/masters.pb.h"

namespace cairn::cli {

struct Context;

class AdminClient {
 public:
  // No name is resolved and no connection is made before the first call. Calls go to the leader, which is found from
  // any of `masters` (master_router.h). This form, for polling, does not wait out a failover.
  explicit AdminClient(const std::vector<std::string>& masters, const std::string& identity = "");
  // For commands. Without --json, all text in responses is escaped for printing (EscapeLine).
  // When the master asks for the administrator's token, it is looked for (cli/core/config.h) and
  // shown; what nobody asks for is shown to nobody. The context must live longer.
  AdminClient(const Context& context, const std::vector<std::string>& masters);
  ~AdminClient();
  AdminClient(const AdminClient&) = delete;
  AdminClient& operator=(const AdminClient&) = delete;

  // From now on a master that does not answer is asked again for a minute: for commands that watch, while it restarts.
  // Changes are then repeated too, so they must be idempotent.
  void BePatient();

  // 64 KiB each way, with the leader.
  Status ExchangeLargePackets();
  // kUnavailable: nobody answers there; kTimeout: no answer within timeout_ms. Errors that the master puts
  // into the response's own status are returned as errors too.
  Result<proto::StatusResponse> ClusterStatus(int64_t timeout_ms = 5'000);
  // For reports. If masters answer but none leads, the health is "unavailable", and only the findings and `master_group` are set.
  Result<proto::StatusResponse> ClusterHealth();
  Result<proto::ExplainChunkResponse> ExplainChunk(const proto::ExplainChunkRequest& request);
  Result<proto::FsckResponse> Fsck(const proto::FsckRequest& request);
  Result<proto::FsckPolicyResponse> FsckPolicy(const proto::FsckPolicyRequest& request);
  Result<proto::PreviewPolicyResponse> PreviewPolicy(const proto::PreviewPolicyRequest& request);
  Result<proto::EvictSessionResponse> EvictSession(const proto::EvictSessionRequest& request);
  Result<proto::FsckReplicasResponse> FsckReplicas(const proto::FsckReplicasRequest& request);
  Result<proto::AcceptLossResponse> AcceptLoss(const proto::AcceptLossRequest& request);
  Result<proto::LossesResponse> Losses(const proto::LossesRequest& request);
  Result<proto::QuarantineResponse> Quarantine(const proto::QuarantineRequest& request);
  Result<proto::RollbacksResponse> Rollbacks(const proto::RollbacksRequest& request);
  Result<proto::RestoreChangesResponse> RestoreChanges(const proto::RestoreChangesRequest& request);
  Result<proto::FeatureLevelResponse> FeatureLevel(const proto::FeatureLevelRequest& request);
  Result<proto::BackupResponse> Backup(const proto::BackupRequest& request);
  Result<proto::SessionsResponse> Sessions(const proto::SessionsRequest& request);
  Result<proto::LocksResponse> Locks(const proto::LocksRequest& request);
  Result<proto::BreakLocksResponse> BreakLocks(const proto::BreakLocksRequest& request);
  // A refusal is no error here: the response says why.
  Result<proto::ChangeServerResponse> ChangeServer(const proto::ChangeServerRequest& request);
  Result<proto::SetServerResponse> SetServer(const proto::SetServerRequest& request);
  // A refusal is no error here, either.
  Result<proto::ChangeDiskResponse> ChangeDisk(const proto::ChangeDiskRequest& request);
  Result<proto::LogLevelResponse> LogLevel(const proto::LogLevelRequest& request);
  Result<proto::ServerChunksResponse> ServerChunks(const proto::ServerChunksRequest& request);
  Result<proto::WhatIfResponse> WhatIf(const proto::WhatIfRequest& request);
  Result<proto::EventsResponse> Events(const proto::EventsRequest& request);
  Result<proto::RebalanceResponse> Rebalance(const proto::RebalanceRequest& request);
  Result<proto::SecurityResponse> Security(const proto::SecurityRequest& request);
  Result<proto::VolumesResponse> Volumes(const proto::VolumesRequest& request);
  Result<proto::QuotasResponse> Quotas(const proto::QuotasRequest& request);
  Result<proto::ConsoleLoginResponse> ConsoleLogin();
  Result<proto::ActivityResponse> Activity();
  Result<proto::SettingsResponse> Settings(const proto::SettingsRequest& request);
  Result<proto::InspectResponse> Inspect(const proto::InspectRequest& request);

  // For commands, the leader's view if there is a leader; otherwise that of the first master that answers.
  Result<proto::MasterGroupStatus> ListMasters();
  Result<proto::HandoverResponse> Handover(const proto::HandoverRequest& request);
  Result<proto::RemoveMasterResponse> RemoveMaster(const proto::RemoveMasterRequest& request);
  Result<proto::DigestResponse> Digest(const proto::DigestRequest& request);
  // One attempt at an address from ListMasters.
  Result<proto::DigestResponse> DigestAt(const std::string& address, const proto::DigestRequest& request);
  Result<proto::BackupResponse> BackupAt(const std::string& address, const proto::BackupRequest& request);
  // An empty address means the leader.
  Result<proto::InspectResponse> InspectMaster(const std::string& address, const proto::InspectRequest& request);
  Result<proto::SurveyResponse> SurveyAt(const std::string& address);

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace cairn::cli
