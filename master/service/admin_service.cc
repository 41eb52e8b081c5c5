#include <grpcpp/grpcpp.h>

#include <functional>
#include <memory>
#include <set>

#include "common/escape.h"
#include "common/worker_pool.h"
#include "master/admin/admin_activity.h"
#include "master/admin/admin_browse.h"
#include "master/admin/admin_chunk.h"
#include "master/admin/admin_locks.h"
#include "master/admin/admin_losses.h"
#include "master/admin/admin_metadata.h"
#include "master/admin/admin_quarantine.h"
#include "master/admin/admin_quotas.h"
#include "master/admin/admin_rollbacks.h"
#include "master/admin/admin_security.h"
#include "master/admin/admin_server.h"
#include "master/admin/admin_session.h"
#include "master/admin/admin_settings.h"
#include "master/admin/admin_status.h"
#include "master/admin/admin_topology.h"
#include "master/admin/admin_trash.h"
#include "master/admin/admin_volumes.h"
#include "master/admin/impact.h"
#include "master/admin/status_redaction.h"
#include "master/health/policy_check.h"
#include "master/health/policy_preview.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/rebalance/rebalancer.h"
#include "master/recovery/history_gate.h"
#include "master/repair/replica_audit.h"
#include "master/repair/replica_check.h"
#include "master/requests/refusal_log.h"
#include "master/runtime/event_queue.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/server_selection.h"
#include "master/service/abandonable_reader.h"
#include "master/service/admin_needs.h"
#include "master/service/generated_services.h"
#include "master/service/metadata_checks.h"
#include "master/service/open_calls.h"
#include "master/service/services.h"
#include "master/snapshots/snapshot_service.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_cursor.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/replica_sets.h"
#include "master/state/events.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/state/state_machine.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

struct CallKind {
  bool changes = false;  // the metadata: then success may be reported only after a commit
};

// Ends one call.
struct Finisher {
  void operator()(const grpc::Status& status = grpc::Status::OK) const { calls->Finish(reactor, status); }
  OpenCalls* calls;
  grpc::ServerUnaryReactor* reactor;
  CallKind kind;
};

grpc::Status Busy() { return {grpc::StatusCode::RESOURCE_EXHAUSTED, "too many calls wait; try again"}; }

class AdminServiceImpl final : public proto::AdminService::CallbackService {
 public:
  AdminServiceImpl(const AdminRoutes& routes, const MetadataChecks::Deps& checks, OpenCalls& calls)
      : deps_(routes), calls_(calls), checks_(checks) {}
  ~AdminServiceImpl() override {
    calls_.EndTerm();
    worker_.Stop();
    walks_.Stop();
    fsck_.Stop();
    calls_.FailAll();
  }

  grpc::ServerUnaryReactor* Status(grpc::CallbackServerContext* context, const proto::StatusRequest* request,
                                   proto::StatusResponse* response) override {
    return Ask(context, [this, request, response](auto finish) {
      deps_.status_admin.FillStatus(response);
      if (request->with_history()) deps_.status_admin.AddHistory(response);
      if (request->without_names()) RemoveNames(response);
      if (!request->padding().empty()) response->set_padding(request->padding().substr(0, 64 << 10));
      FinishAfterCommit(finish);
    });
  }

  grpc::ServerUnaryReactor* Sessions(grpc::CallbackServerContext* context,
                                     const proto::SessionsRequest* request,
                                     proto::SessionsResponse* response) override {
    return Ask(context, [this, request, response](auto finish) {
      if (deps_.session_admin.FillSessions(request->with_leases(), response)) return FinishAfterCommit(finish);
      FinishAfterCounting(finish, [response](const MetaReader& reader) {
        for (proto::SessionStatus& session : *response->mutable_sessions())
          session.set_open_orphans(HoldsOfSession(reader, SessionId(session.session())).size());
      });
    });
  }

  grpc::ServerUnaryReactor* ExplainChunk(grpc::CallbackServerContext* context,
                                         const proto::ExplainChunkRequest* request,
                                         proto::ExplainChunkResponse* response) override {
    return Ask(context, [this, request, response](auto finish) {
      deps_.chunk_admin.ExplainChunk(*request, [this, response, finish](proto::ExplainChunkResponse result) {
        *response = std::move(result);
        if (response->chunks_of_inode() < ChunkAdmin::kMostChunksCounted) return FinishAfterCommit(finish);
        FinishAfterCounting(finish, [response](const MetaReader& reader) {
          response->set_chunks_of_inode(ChunksOfInode(ShownReader(reader), InodeId(response->inode()), 0, SIZE_MAX).size());
        });
      });
    });
  }

  grpc::ServerUnaryReactor* AcceptLoss(grpc::CallbackServerContext* context,
                                       const proto::AcceptLossRequest* request,
                                       proto::AcceptLossResponse* response) override {
    if (auto* refused = Refused(context)) return refused;
    return AskFor(context, deps_.loss_admin, &LossAdmin::AnswerAcceptLoss, request, response, {.changes = true});
  }

  grpc::ServerUnaryReactor* Losses(grpc::CallbackServerContext* context, const proto::LossesRequest* request,
                                   proto::LossesResponse* response) override {
    return AskNow(context, deps_.loss_admin, &LossAdmin::AnswerLosses, request, response);
  }

  grpc::ServerUnaryReactor* Rollbacks(grpc::CallbackServerContext* context, const proto::RollbacksRequest* request,
                                      proto::RollbacksResponse* response) override {
    if (request->dismiss()) {
      if (auto* refused = Refused(context)) return refused;
    }
    return AskNow(context, deps_.rollback_admin, &RollbackAdmin::AnswerRollbacks, request, response, {.changes = request->dismiss()});
  }

  grpc::ServerUnaryReactor* Quarantine(grpc::CallbackServerContext* context, const proto::QuarantineRequest* request,
                                       proto::QuarantineResponse* response) override {
    if (request->action() != proto::QUARANTINE_LIST && request->action() != proto::QUARANTINE_LIST_HELD) {
      if (auto* refused = Refused(context)) return refused;
    }
    return AskFor(context, deps_.quarantine_admin, &QuarantineAdmin::AnswerQuarantine, request, response);
  }

  grpc::ServerUnaryReactor* RestoreChanges(grpc::CallbackServerContext* context, const proto::RestoreChangesRequest* request,
                                           proto::RestoreChangesResponse* response) override {
    if (request->dismiss()) {
      if (auto* refused = Refused(context)) return refused;
    }
    return AskNow(context, deps_.metadata_admin, &MetadataAdmin::AnswerRestoreChanges, request, response, {.changes = request->dismiss()});
  }

  grpc::ServerUnaryReactor* FeatureLevel(grpc::CallbackServerContext* context, const proto::FeatureLevelRequest* request,
                                         proto::FeatureLevelResponse* response) override {
    if (request->raise()) {
      if (auto* refused = Refused(context)) return refused;
    }
    return AskFor(context, deps_.metadata_admin, &MetadataAdmin::AnswerFeatureLevel, request, response);
  }

  grpc::ServerUnaryReactor* Locks(grpc::CallbackServerContext* context, const proto::LocksRequest* request,
                                  proto::LocksResponse* response) override {
    return AskFor(context, deps_.lock_admin, &LockAdmin::ListLocks, request, response);
  }

  grpc::ServerUnaryReactor* BreakLocks(grpc::CallbackServerContext* context,
                                       const proto::BreakLocksRequest* request,
                                       proto::BreakLocksResponse* response) override {
    if (auto* refused = Refused(context)) return refused;
    return AskFor(context, deps_.lock_admin, &LockAdmin::BreakLocks, request, response);
  }

  grpc::ServerUnaryReactor* Fsck(grpc::CallbackServerContext* context, const proto::FsckRequest* request,
                                 proto::FsckResponse* response) override {
    if (request->mode() == proto::FSCK_REPAIR) {
      if (auto* refused = Refused(context)) return refused;
    }
    // Beside the core: a check reads a snapshot and must not hold up anybody.
    const Finisher finish = Begin(context, {.changes = request->mode() == proto::FSCK_REPAIR});
    const bool taken = Scan([this, request, response, finish] {
      checks_.Page(*request, [this, response, finish](proto::FsckResponse answer) {
        *response = std::move(answer);
        finish.kind.changes ? FinishViaCore(finish) : finish();
      });
    }, &fsck_);
    if (!taken) finish(Busy());
    return finish.reactor;
  }

  grpc::ServerUnaryReactor* FsckReplicas(grpc::CallbackServerContext* context, const proto::FsckReplicasRequest* request,
                                         proto::FsckReplicasResponse* response) override {
    return AskFor(context, deps_.replica_checker, &ReplicaChecker::CheckReplicas, request, response);
  }

  grpc::ServerUnaryReactor* FsckPolicy(grpc::CallbackServerContext* context, const proto::FsckPolicyRequest* request,
                                       proto::FsckPolicyResponse* response) override {
    return AskFor(context, deps_.policy_checker, &PolicyChecker::CheckChunkPolicies, request, response);
  }

  grpc::ServerUnaryReactor* PreviewPolicy(grpc::CallbackServerContext* context, const proto::PreviewPolicyRequest* request,
                                          proto::PreviewPolicyResponse* response) override {
    return Ask(context, [this, context, request, response](auto finish) {
      auto servers = std::make_shared<const ServerRegistry>(deps_.servers);
      const bool taken = Scan([this, context, request, response, servers, finish] {
        if (!context->IsCancelled())
          *response->mutable_status() = ToProto(master::PreviewPolicy(ViewFor(context), *servers, *request, response));
        if (!calls_.term_ended()) FinishViaCore(finish);
      }, request->count_chunks() ? &walks_ : &worker_);
      if (!taken) finish(Busy());
    });
  }

  grpc::ServerUnaryReactor* EvictSession(grpc::CallbackServerContext* context, const proto::EvictSessionRequest* request,
                                         proto::EvictSessionResponse* response) override {
    if (auto* refused = Refused(context)) return refused;
    return AskNow(context, deps_.session_admin, &SessionAdmin::EvictSession, request, response, {.changes = true});
  }

  grpc::ServerUnaryReactor* ChangeServer(grpc::CallbackServerContext* context,
                                         const proto::ChangeServerRequest* request,
                                         proto::ChangeServerResponse* response) override {
    if (!request->preview()) {
      if (auto* refused = Refused(context)) return refused;
    }
    return AskImpact(
        context,
        [this, request, response](std::set<ServerId>* gone) {
          const cairn::Status status = deps_.server_admin.CheckServerChange(*request);
          if (request->has_pace()) *response->mutable_pace() = request->pace();
          *response->mutable_status() = ToProto(status);
          if (request->action() != proto::SERVER_UNDRAIN) gone->insert(ServerId(request->server()));
          return status.ok();
        },
        response->mutable_impact(), {.files = !request->quick(), .fit = request->action() == proto::SERVER_DRAIN},
        [request, response](const MetaReader& reader, const ServerRegistry& servers) {
          const ServerId id(request->server());
          response->clear_refusals();
          for (std::string& refusal : Refusals(request->action(), id, servers.IsUp(id), response->impact()))
            response->add_refusals(std::move(refusal));
          for (std::string& refusal : WritesStoppedBy(request->action(), id, reader, servers))
            response->add_refusals(std::move(refusal));
        },
        [this, context, request, response] {
          // Who asked was told that it failed.
          if (request->preview() || context->IsCancelled()) return;
          if (response->refusals_size() > 0 && !request->force()) {
            *response->mutable_status() =
                ToProto(cairn::Status(StatusCode::kFailedPrecondition, "refused: " + response->refusals(0)));
            return;
          }
          *response->mutable_status() =
              ToProto(deps_.server_admin.ApplyServerChange(*request, response->impact(), response->mutable_outcome()));
        },
        {.changes = !request->preview()});
  }

  grpc::ServerUnaryReactor* SetServer(grpc::CallbackServerContext* context, const proto::SetServerRequest* request,
                                      proto::SetServerResponse* response) override {
    if (auto* refused = Refused(context)) return refused;
    return AskNow(context, deps_.topology_admin, &TopologyAdmin::SetServer, request, response, {.changes = true});
  }

  grpc::ServerUnaryReactor* ChangeDisk(grpc::CallbackServerContext* context, const proto::ChangeDiskRequest* request,
                                       proto::ChangeDiskResponse* response) override {
    if (!request->preview()) {
      if (auto* refused = Refused(context)) return refused;
    }
    return AskNow(context, deps_.topology_admin, &TopologyAdmin::ChangeDisk, request, response, {.changes = !request->preview()});
  }

  grpc::ServerUnaryReactor* LogLevel(grpc::CallbackServerContext* context, const proto::LogLevelRequest* request,
                                     proto::LogLevelResponse* response) override {
    if (auto* refused = Refused(context)) return refused;
    return AskNow(context, deps_.topology_admin, &TopologyAdmin::ChangeLogLevel, request, response);
  }

  grpc::ServerUnaryReactor* WhatIf(grpc::CallbackServerContext* context, const proto::WhatIfRequest* request,
                                   proto::WhatIfResponse* response) override {
    return AskImpact(
        context,
        [this, request, response](std::set<ServerId>* gone) {
          const cairn::Status status = ChooseServers(deps_.servers, *request, gone);
          *response->mutable_status() = ToProto(status);
          return status.ok();
        },
        response->mutable_impact(), {.files = !request->quick()}, [](const MetaReader&, const ServerRegistry&) {}, [] {});
  }

  grpc::ServerUnaryReactor* ServerChunks(grpc::CallbackServerContext* context,
                                         const proto::ServerChunksRequest* request,
                                         proto::ServerChunksResponse* response) override {
    return Ask(context, [this, context, request, response](auto finish) {
      deps_.server_admin.ExplainServerChunks(*request, response);
      if (response->status().code() != 0) return FinishAfterCommit(finish);
      // The console and `drain --watch` ask again and again, and a walk over a full server takes minutes.
      constexpr uint64_t kWalkedBeforeCounters = 2000;  // they leave out deleted chunks, which a drain waits for too
      constexpr uint64_t kMostWalked = 1'000'000;
      if (const ServerInfo* info = deps_.servers.Find(ServerId(request->server())); info != nullptr && info->up && info->chunks() > kMostWalked) {
        response->set_chunks(info->chunks());
        for (const proto::DiskInfo& disk : info->disks) response->set_bytes(response->bytes() + disk.used_bytes());
        deps_.server_admin.FinishServerChunks(info->id, response);
        return FinishAfterCommit(finish);
      }
      const bool taken = Scan([this, context, request, response, finish] {
        const auto snapshot = deps_.store.Snapshot();
        const ServerId server(request->server());
        for (ChunkCursor cursor(server); !context->IsCancelled() && cursor.Peek(*snapshot);) {
          if (response->chunks() == kWalkedBeforeCounters && AllChunksCounted(*snapshot)) {
            const ChunkCount count = CountOfServer(*snapshot, server);
            response->set_chunks(std::max(count.chunks, response->chunks()));
            response->set_bytes(count.bytes);
            break;
          }
          response->set_chunks(response->chunks() + 1);
          if (auto record = ChunkRecordOf(*snapshot, WholeChunkOf(cursor.Next(*snapshot))))
            response->set_bytes(response->bytes() + BytesPerMember(*record));
        }
        const bool posted = deps_.inbox.Post([this, response, finish, server] {
          deps_.server_admin.FinishServerChunks(server, response);
          FinishAfterCommit(finish);
        });
        if (!posted) finish(Busy());
      });
      if (!taken) finish(Busy());
    });
  }

  grpc::ServerUnaryReactor* Rebalance(grpc::CallbackServerContext* context,
                                      const proto::RebalanceRequest* request,
                                      proto::RebalanceResponse* response) override {
    const CallKind kind{.changes = request->action() != proto::REBALANCE_PLAN && request->action() != proto::REBALANCE_STATUS};
    if (kind.changes) {
      if (auto* refused = Refused(context)) return refused;
    }
    return Ask(context, [this, context, request, response](auto finish) {
      const auto answer = [this, context, request, response] {
        if (context->IsCancelled()) return;
        *response->mutable_status() = ToProto(deps_.rebalancer.Change(*request, response->plan().bytes()));
        deps_.rebalancer.FillStatus(response->mutable_state());
      };
      if (request->action() != proto::REBALANCE_PLAN && request->action() != proto::REBALANCE_APPLY) {
        answer();
        return FinishAfterCommit(finish);
      }
      deps_.rebalancer.FillStatus(response->mutable_state());
      const BalanceScope scope(request->scope());
      if (const cairn::Status checked = scope.Check(deps_.meta, deps_.servers); !checked.ok()) {
        *response->mutable_status() = ToProto(checked);
        return FinishAfterCommit(finish);
      }
      auto servers = std::make_shared<const ServerRegistry>(deps_.servers);
      const bool taken =
          Scan([this, context, request, response, answer, scope, servers, finish, speed = deps_.rebalancer.copy_speed()] {
            const bool targets_only = request->targets_only() && request->action() == proto::REBALANCE_PLAN;
            *response->mutable_plan() = targets_only ? PlanTargets(*ViewFor(context), *servers, scope) : PlanRebalance(
                *ViewFor(context), *servers, scope,
                request->has_threshold_percent() ? request->threshold_percent() : kPlanThresholdPercent,
                request->has_bytes_per_second() ? request->bytes_per_second()
                                                : response->state().bytes_per_second(),
                speed);
            if (calls_.term_ended()) return;
            if (request->action() == proto::REBALANCE_PLAN) return FinishViaCore(finish);
            const bool posted = deps_.inbox.Post([this, answer, finish] {
              answer();
              FinishAfterCommit(finish);
            });
            if (!posted) finish(Busy());
          }, request->targets_only() ? &worker_ : &walks_);
      if (!taken) finish(Busy());
    }, kind);
  }

  grpc::ServerUnaryReactor* Browse(grpc::CallbackServerContext* context, const proto::BrowseRequest* request,
                                   proto::BrowseResponse* response) override {
    const Finisher finish = Begin(context);
    const bool taken = Scan([this, request, response, finish] {
      const cairn::Status status = BrowseSnapshot(*deps_.store.Snapshot(), *request, response);
      *response->mutable_status() = ToProto(status);
      if (!status.ok()) return finish();
      const bool posted = deps_.inbox.Post([this, response, finish] {
        if (const auto refusal = deps_.refusals.RefusalOf(InodeId(response->attr().inode())))
          response->set_last_refusal(EscapeInvalidUtf8(*refusal));
        FinishAfterCommit(finish);
      });
      if (!posted) finish(Busy());
    });
    if (!taken) finish(Busy());
    return finish.reactor;
  }

  grpc::ServerUnaryReactor* Events(grpc::CallbackServerContext* context, const proto::EventsRequest* request,
                                   proto::EventsResponse* response) override {
    const auto snapshot = deps_.store.Snapshot();
    const EventRange range = EventRangeOf(*snapshot);
    uint64_t after = request->after();
    if (request->newest() > 0 && range.next > request->newest() + 1)
      after = std::max<uint64_t>(after, range.next - 1 - request->newest());
    const uint32_t limit =
        request->max_events() == 0 ? 1000 : std::min<uint32_t>(request->max_events(), 10'000);
    for (const NumberedEvent& event : EventsAfter(*snapshot, after, limit))
      *response->add_events() = ToProto(event);
    response->set_next(response->events_size() == 0 ? after
                                                    : response->events(response->events_size() - 1).number());
    return Answered(context);
  }

  grpc::ServerUnaryReactor* Backup(grpc::CallbackServerContext* context, const proto::BackupRequest* request,
                                   proto::BackupResponse* response) override {
    if (auto* refused = Refused(context)) return refused;
    if (request->directory().empty() || request->directory().front() != '/') {
      *response->mutable_status() = ToProto(cairn::Status(
          StatusCode::kInvalidArgument,
          "a backup needs an absolute directory on the master's machine that does not exist yet"));
      return Answered(context);
    }
    // Not one of the open calls: a backup is good even if the term ends meanwhile.
    auto* reactor = context->DefaultReactor();
    const bool taken = backups_.TrySubmit([this, request, response, reactor] {
      response->set_log_index(deps_.pipeline.committed_index());
      const cairn::Status status = deps_.store.Checkpoint(request->directory());
      *response->mutable_status() = ToProto(status);
      response->set_bytes(status.ok() ? deps_.store.used_bytes() : 0);
      if (status.ok()) {
        deps_.inbox.Post([&events = deps_.events, backup = *request] {
          events.Add(Severity::kInfo, "backup.written", "the metadata was copied to " + EncodeName(backup.directory()), {.by = backup.operator_()});
        });
      }
      reactor->Finish(grpc::Status::OK);
    });
    if (!taken) reactor->Finish(Busy());
    return reactor;
  }

  grpc::ServerUnaryReactor* Security(grpc::CallbackServerContext* context, const proto::SecurityRequest* request,
                                     proto::SecurityResponse* response) override {
    return AskAction(context, deps_.security_admin, request, response);
  }

  grpc::ServerUnaryReactor* Volumes(grpc::CallbackServerContext* context, const proto::VolumesRequest* request,
                                    proto::VolumesResponse* response) override {
    return AskAction(context, deps_.volume_admin, request, response);
  }

  grpc::ServerUnaryReactor* Snapshots(grpc::CallbackServerContext* context, const proto::SnapshotsRequest* request,
                                      proto::SnapshotsResponse* response) override {
    return AskAction(context, deps_.snapshots, request, response);
  }

  grpc::ServerUnaryReactor* Quotas(grpc::CallbackServerContext* context, const proto::QuotasRequest* request,
                                   proto::QuotasResponse* response) override {
    return AskAction(context, deps_.quota_admin, request, response);
  }

  grpc::ServerUnaryReactor* Activity(grpc::CallbackServerContext* context, const proto::ActivityRequest* request,
                                     proto::ActivityResponse* response) override {
    return AskAction(context, deps_.activity_admin, request, response);
  }

  grpc::ServerUnaryReactor* Settings(grpc::CallbackServerContext* context, const proto::SettingsRequest* request,
                                     proto::SettingsResponse* response) override {
    return AskAction(context, deps_.settings_admin, request, response);
  }

  grpc::ServerUnaryReactor* Inspect(grpc::CallbackServerContext* context, const proto::InspectRequest* request,
                                     proto::InspectResponse* response) override {
    return AskFor(context, deps_.settings_admin, &SettingsAdmin::Inspect, request, response);
  }

  grpc::ServerUnaryReactor* Trash(grpc::CallbackServerContext* context, const proto::TrashRequest* request,
                                  proto::TrashResponse* response) override {
    return AskAction(context, deps_.trash_admin, request, response);
  }

 private:
  // `count` runs on the worker: it reads too much for a round.
  void FinishAfterCounting(Finisher finish, std::function<void(const MetaReader&)> count) {
    const bool taken = Scan([this, finish, count = std::move(count)] {
      count(*deps_.store.Snapshot());
      if (!deps_.inbox.Post([this, finish] { FinishAfterCommit(finish); })) finish(Busy());
    });
    if (!taken) finish(Busy());
  }

  // For requests whose action says whether they change anything.
  template <typename Handler, typename Request, typename Response>
  grpc::ServerUnaryReactor* AskAction(grpc::CallbackServerContext* context, Handler& handler, const Request* request, Response* response) {
    const CallKind kind{.changes = AdminNeedOf(*request).changes};
    if (auto* refused = kind.changes ? Refused(context) : nullptr) return refused;
    return Ask(context, [this, &handler, request, response](auto finish) {
      handler.Answer(*request, [this, response, finish](Response result) {
        *response = std::move(result);
        FinishAfterCommit(finish);
      });
    }, kind);
  }

  static cairn::Status ChooseServers(const ServerRegistry& servers, const proto::WhatIfRequest& request,
                                     std::set<ServerId>* gone) {
    CAIRN_RETURN_IF_ERROR(
        SelectServers(servers, request.servers(), request.racks(), request.zones(), gone));
    if (gone->empty()) return {StatusCode::kInvalidArgument, "name servers, racks or zones"};
    return cairn::Status::Ok();
  }

  // What is worth a scan if the counters cannot tell it.
  struct Exact {
    bool files = false;
    bool fit = false;
  };
  struct ImpactJob {
    grpc::CallbackServerContext* context;
    std::set<ServerId> gone;
    proto::Impact* impact;
    Exact exact;
    std::function<void(const MetaReader&, const ServerRegistry&)> judge;
    std::function<void()> then;
    Finisher finish;
  };

  // On the core: `choose` says which servers; beside it, if there are any: the impact of their absence, and `judge`; on the core again: `then`.
  template <typename Choose, typename Judge, typename Then>
  grpc::ServerUnaryReactor* AskImpact(grpc::CallbackServerContext* context, Choose choose,
                                      proto::Impact* impact, Exact exact, Judge judge, Then then, CallKind kind = {}) {
    return Ask(context, [this, context, choose, impact, exact, judge, then](auto finish) {
      std::set<ServerId> gone;
      if (!choose(&gone)) return FinishAfterCommit(finish);
      if (gone.empty()) {
        then();
        return FinishAfterCommit(finish);
      }
      RunImpact({context, std::move(gone), impact, exact, judge, then, finish});
    }, kind);
  }

  std::unique_ptr<MetaReader> ViewFor(grpc::CallbackServerContext* context) const {
    return std::make_unique<AbandonableReader>(deps_.store.Snapshot(), [this, context] { return context->IsCancelled() || calls_.term_ended(); });
  }

  void RunImpact(const ImpactJob& job, WorkerPool* pool = nullptr) {
    auto servers = std::make_shared<const ServerRegistry>(deps_.servers);
    const bool taken = Scan([this, job, pool, servers, speed = deps_.server_admin.CopySpeed(), damage = deps_.audit.Damage()] {
      if (job.context->IsCancelled()) return job.finish(grpc::Status::OK);
      const auto snapshot = ViewFor(job.context);
      const auto impact = pool == &walks_ ? ComputeImpact(*snapshot, *servers, job.gone, speed, damage)
                                          : QuickImpact(*snapshot, *servers, job.gone, speed, damage);
      if (calls_.term_ended()) return;
      if (const cairn::Status read = snapshot->status(); !read.ok()) return job.finish({grpc::StatusCode::UNAVAILABLE, read.message()});
      if (!impact || (job.exact.files && impact->files_incomplete()) || (job.exact.fit && impact->fit_estimated() && impact->chunks_homeless() > 0)) {
        if (!deps_.inbox.Post([this, job] { RunImpact(job, &walks_); })) job.finish(Busy());
        return;
      }
      *job.impact = *impact;
      job.judge(*snapshot, *servers);
      const bool posted = deps_.inbox.Post([this, job, version = servers->records_version()] {
        // Two maintenances that are requested together must not each count on the other's server.
        if (deps_.servers.records_version() != version) return RunImpact(job);
        job.then();
        FinishAfterCommit(job.finish);
      });
      if (!posted) job.finish(Busy());
    }, pool);
    if (!taken) job.finish(Busy());
  }

  // For functions of the core that answer through a callback.
  template <typename Handler, typename Request, typename Response>
  grpc::ServerUnaryReactor* AskFor(grpc::CallbackServerContext* context,
                                   Handler& handler, void (Handler::*ask)(const Request&, std::function<void(Response)>),
                                   const Request* request, Response* response, CallKind kind = {}) {
    return Ask(context, [this, &handler, ask, request, response](auto finish) {
      (handler.*ask)(*request, [this, response, finish](Response result) {
        *response = std::move(result);
        FinishAfterCommit(finish);
      });
    }, kind);
  }

  // The answer to a change while this master makes none; otherwise null. Rights were checked by the AdminGate.
  grpc::ServerUnaryReactor* Refused(grpc::CallbackServerContext* context) const {
    if (deps_.gate.state() == HistoryGate::State::kConflict) {
      auto* reactor = context->DefaultReactor();
      reactor->Finish({grpc::StatusCode::FAILED_PRECONDITION,
                       "its metadata is out of date or a diverged copy, so it changes nothing; `cairn status` says what to do"});
      return reactor;
    }
    return nullptr;
  }

  // For functions of the core that answer at once.
  template <typename Handler, typename Request, typename Response>
  grpc::ServerUnaryReactor* AskNow(grpc::CallbackServerContext* context, Handler& handler,
                                   Response (Handler::*ask)(const Request&), const Request* request, Response* response, CallKind kind = {}) {
    return Ask(context, [this, &handler, ask, request, response](auto finish) {
      *response = (handler.*ask)(*request);
      FinishAfterCommit(finish);
    }, kind);
  }

  // On the core thread: the response may show changes of this round, so it waits for their commit.
  void FinishAfterCommit(const Finisher& finish) {
    deps_.pipeline.HoldAnswer([&pipeline = deps_.pipeline, finish](const cairn::Status& round) {
      if (round.ok() && finish.kind.changes && pipeline.has_uncommitted()) {
        return finish({grpc::StatusCode::FAILED_PRECONDITION,
                       "its disk is full, so this change is not stored and a restart would lose it; free space there, then check the result"});
      }
      finish(round.ok() ? grpc::Status::OK : grpc::Status(grpc::StatusCode::UNAVAILABLE, round.message()));
    });
  }

  // The same from any thread, for a response made from state that may not have been committed.
  void FinishViaCore(const Finisher& finish) {
    if (!deps_.inbox.Post([this, finish] { FinishAfterCommit(finish); })) finish(Busy());
  }

  // Runs `job` beside the core, unless the term ends first. False: too many wait.
  bool Scan(std::function<void()> job, WorkerPool* pool = nullptr) {
    return (pool != nullptr ? *pool : worker_).TrySubmit([this, job = std::move(job)] {
      if (!calls_.term_ended()) job();
    });
  }

  Finisher Begin(grpc::CallbackServerContext* context, CallKind kind = {}) { return {&calls_, calls_.Begin(context), kind}; }

  // What was answered beside the core.
  grpc::ServerUnaryReactor* Answered(grpc::CallbackServerContext* context) {
    const Finisher finish = Begin(context);
    finish();
    return finish.reactor;
  }

  // Runs `call` on the core thread; it calls `finish` when the response is complete, or with why it never
  // will be: an answer that is only empty would pass for "nothing there".
  template <typename Call>
  grpc::ServerUnaryReactor* Ask(grpc::CallbackServerContext* context, Call call, CallKind kind = {}) {
    const Finisher finish = Begin(context, kind);
    if (!deps_.inbox.Post([call, finish] { call(finish); })) finish(Busy());
    return finish.reactor;
  }

  const AdminRoutes deps_;
  OpenCalls& calls_;
  MetadataChecks checks_;
  static constexpr size_t kMaxJobs = 64;
  WorkerPool worker_{"admin", 2, kMaxJobs};  // reads a snapshot: neither the core nor gRPC's threads wait
  WorkerPool walks_{"admin-walk", 4, kMaxJobs};  // for what may take minutes
  WorkerPool fsck_{"fsck", 1, kMaxJobs};  // its pages have a short timeout, so they must not wait for walks
  WorkerPool backups_{"backup", 1, kMaxJobs};  // copying the store takes long
};

}  // namespace

std::unique_ptr<grpc::Service> MakeAdminService(const AdminRoutes& routes, const MetadataChecks::Deps& checks, OpenCalls& calls) {
  return std::make_unique<AdminServiceImpl>(routes, checks, calls);
}

}  // namespace cairn::master
