// Administration of the metadata as a whole: history, feature level, backups and the report of a restore.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <utility>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class CommitPipeline;
class CopyKeeper;
class EventLog;
class HistoryGate;
class MetaReader;
class ReplicaAudit;
class RestoreReport;
class ServerRegistry;
struct BackupState;

class MetadataAdmin {
 public:
  struct Deps {
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    HistoryGate& gate;
    RestoreReport& restore_report;
    const BackupState& backups;
    ReplicaAudit& audit;
    const CopyKeeper& copies;
  };

  explicit MetadataAdmin(const Deps& deps) : deps_(deps) {}

  void SetMasterGroupSource(std::function<proto::MasterGroupStatus()> source) { group_ = std::move(source); }
  // After the rest of the status, whose health it may lower.
  void AddMetadataStatus(proto::StatusResponse* response);
  void AnswerFeatureLevel(const proto::FeatureLevelRequest& request,
                          std::function<void(proto::FeatureLevelResponse)> done);
  proto::RestoreChangesResponse AnswerRestoreChanges(const proto::RestoreChangesRequest& request);

 private:
  const Deps deps_;
  std::function<proto::MasterGroupStatus()> group_;
};

}  // namespace cairn::master
