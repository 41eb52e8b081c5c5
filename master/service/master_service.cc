// MasterService (masters.proto). Its calls are rare and slow, so each blocks one of gRPC's threads.
#include <semaphore>

#include "common/escape.h"
#include "common/log.h"
#include "common/settings/settings.h"
#include "master/leader/components.h"
#include "master/seed/seed_sender.h"
#include "master/servers/commander.h"
#include "master/service/generated_services.h"
#include "master/service/leader_forwarder.h"
#include "master/service/services.h"
#include "master/service/serving_term.h"
#include "master/service/store_survey.h"
#include "master/state/state_machine.h"
#include "master/state/stored_settings.h"
#include "master/store/shared_keys.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxDigestMarkBytes = 64;
constexpr int64_t kDigestMarkWaitNanos = 10 * kNanosPerSecond;
constexpr ptrdiff_t kMaxStoreReaders = 8;

class MasterServiceImpl final : public proto::MasterService::Service {
 public:
  MasterServiceImpl(MasterContext& context, Leadership& leadership, const AdminGate& gate)
      : context_(context), leadership_(leadership), gate_(gate), forwarder_(context, leadership, gate) {}

  grpc::Status List(grpc::ServerContext* call, const proto::ListMastersRequest* request,
                    proto::MasterGroupStatus* response) override {
    if (auto verdict = gate_.Admit(*call, *request); !verdict.ok()) return verdict;
    *response = leadership_.Group();
    if (const auto term = context_.term.Borrow();
        term != nullptr && term->history() == HistoryGate::State::kConflict)
      response->add_warnings(
          "the leader's metadata is out of date, so it does not serve; see `cairn status`");
    return grpc::Status::OK;
  }

  grpc::Status Handover(grpc::ServerContext* call, const proto::HandoverRequest* request,
                        proto::HandoverResponse* response) override {
    return AtLeader(call, "Handover", request, response,
                    [&] { return leadership_.Handover(*request, response); });
  }

  grpc::Status Remove(grpc::ServerContext* call, const proto::RemoveMasterRequest* request,
                      proto::RemoveMasterResponse* response) override {
    return AtLeader(call, "Remove", request, response,
                    [&] { return leadership_.Remove(*request, response); });
  }

  grpc::Status Seed(grpc::ServerContext* call, const proto::SeedRequest* request,
                    grpc::ServerWriter<proto::SeedPiece>* pieces) override {
    if (auto verdict = gate_.AdmitMaster(*call); !verdict.ok()) return verdict;
    if (!leadership_.IsPeerSecret(request->secret()))
      return {grpc::StatusCode::UNAUTHENTICATED,
              "only masters of the same log in etcd may copy the metadata"};
    const Status sent = ReadStore([&](DigestingStore& store) { return SendPieces(store, pieces); });
    return sent.ok() ? grpc::Status::OK : grpc::Status(grpc::StatusCode::UNAVAILABLE, sent.message());
  }

  grpc::Status Digest(grpc::ServerContext* call, const proto::DigestRequest* request,
                      proto::DigestResponse* response) override {
    const std::string& mark = request->mark();
    if (mark.empty() || mark.size() > kMaxDigestMarkBytes)
      return {grpc::StatusCode::INVALID_ARGUMENT, "a mark has 1 to 64 bytes"};
    if (request->place()) return AtLeader(call, "Digest", request, response, [&] { return PlaceMark(mark); });
    return IfAdmitted(call, *request, response, [&] {
      return ReadStore([&](DigestingStore& store) { return DigestStore(store, *call, mark, response); });
    });
  }

  grpc::Status Backup(grpc::ServerContext* call, const proto::BackupRequest* request,
                      proto::BackupResponse* response) override {
    return IfAdmitted(call, *request, response, [&] {
      Status status =
          ReadStore([&](DigestingStore& store) { return BackUp(store, request->directory(), response); });
      if (status.ok()) RecordBackup(*request);
      return status;
    });
  }

  grpc::Status Inspect(grpc::ServerContext* call, const proto::InspectRequest* request,
                       proto::InspectResponse* response) override {
    return IfAdmitted(call, *request, response, [&] {
      const auto store = context_.store.Borrow();
      std::vector<FlagValue> flags = context_.options.flags;
      if (store != nullptr)
        flags.push_back({"synced-tails", TailsAreDefault(*store->Latest()) ? "on" : "off", "default"});
      *response->mutable_report() =
          FlagsInForce(flags, store == nullptr ? proto::ClusterSettings() : StoredSettings(*store->Latest()));
      if (request->with_log()) response->mutable_report()->set_log(RecentLog());
      return Status::Ok();
    });
  }

  grpc::Status Survey(grpc::ServerContext* call, const proto::SurveyRequest* request,
                      proto::SurveyResponse* response) override {
    return IfAdmitted(call, *request, response, [&] {
      const auto term = context_.term.Borrow();
      const bool conflict = term != nullptr && term->history() == HistoryGate::State::kConflict;
      response->set_serves(leadership_.Probe().leads() && !conflict);
      return ReadStore([&](DigestingStore& store) {
        *response->mutable_store() = SurveyOpenStore(store, context_.options.group.store.directory);
        if (conflict) response->mutable_store()->set_out_of_date(true);
        return Status::Ok();
      });
    });
  }

 private:
  template <typename Response>
  grpc::Status IfAdmitted(grpc::ServerContext* call, const google::protobuf::Message& request,
                          Response* response, const std::function<Status()>& run) {
    grpc::Status allowed = gate_.Admit(*call, request);
    if (allowed.ok()) *response->mutable_status() = ToProto(run());
    return allowed;
  }

  template <typename Request, typename Response>
  grpc::Status AtLeader(grpc::ServerContext* call, const std::string& method, const Request* request,
                        Response* response, const std::function<Status()>& run) {
    if (leadership_.Probe().leads()) return IfAdmitted(call, *request, response, run);
    return forwarder_.Forward({.context = call,
                               .method = "/cairn.proto.MasterService/" + method,
                               .request = request,
                               .response = response,
                               .changes_leader = std::is_same_v<Request, proto::HandoverRequest>});
  }

  // For reads of the whole store. They should end soon once StoreCloses().
  Status ReadStore(const std::function<Status(DigestingStore&)>& read) {
    const auto store = context_.store.Borrow();
    if (store == nullptr) return Closing();
    if (!store_readers_.try_acquire())
      return {StatusCode::kResourceExhausted,
              "too many backups, digests and copies of the metadata are running; try again"};
    Status status = read(*store);
    store_readers_.release();
    return status;
  }
  bool StoreCloses() const { return context_.store.Borrow() == nullptr; }
  static Status Closing() {
    return {StatusCode::kUnavailable, "this master is stopping or replacing its store"};
  }

  Status SendPieces(const MetaStore& store, grpc::ServerWriter<proto::SeedPiece>* pieces) const {
    for (SeedSender sender(store); !sender.done();) {
      if (StoreCloses()) return Closing();
      proto::SeedPiece piece;
      CAIRN_ASSIGN_OR_RETURN(*piece.mutable_data(), sender.Next());
      if (!pieces->Write(piece)) return {StatusCode::kCancelled, "the receiver is gone"};
    }
    return Status::Ok();
  }

  Status PlaceMark(const std::string& mark) const {
    const auto term = context_.term.Borrow();
    if (term == nullptr) return {StatusCode::kUnavailable, "the leader is changing; try again"};
    return term->Commit(
        [mark](Components& parts) { parts.pipeline.Put(Family::kMeta, kDigestMarkKey, mark); });
  }

  Status DigestStore(DigestingStore& store, const grpc::ServerContext& call, const std::string& mark,
                     proto::DigestResponse* response) const {
    const auto cancelled = [&] { return call.IsCancelled() || StoreCloses(); };
    CAIRN_ASSIGN_OR_RETURN(const StoreDigest digest, store.DigestAt(mark, kDigestMarkWaitNanos, cancelled));
    response->set_sequence(digest.sequence);
    response->set_records(digest.records);
    response->set_digest(digest.digest);
    for (size_t i = 0; i < kFamilyCount; ++i)
      (*response->mutable_families())[std::string(FamilyName(static_cast<Family>(i)))] = digest.families[i];
    return Status::Ok();
  }

  Status BackUp(MetaStore& store, const std::string& directory, proto::BackupResponse* response) const {
    if (!directory.starts_with('/'))
      return {StatusCode::kInvalidArgument,
              "a backup needs an absolute directory on the master's machine that does not exist yet"};
    if (const auto term = context_.term.Borrow();
        term != nullptr && term->history() == HistoryGate::State::kConflict)
      return {StatusCode::kFailedPrecondition,
              "its metadata is out of date or a diverged copy; `cairn status` says what to do"};
    if (!IsInitialized(*store.Latest()) || IsSeeding())
      return {StatusCode::kFailedPrecondition,
              "this master has not copied the metadata yet; wait, or back up another one"};
    response->set_log_index(AppliedIndex(*store.Latest()));
    CAIRN_RETURN_IF_ERROR(store.Checkpoint(directory));
    response->set_bytes(store.used_bytes());
    return Status::Ok();
  }

  // Only the leader can add an event; a standby has its log file.
  void RecordBackup(const proto::BackupRequest& request) const {
    const std::string text = "the metadata was copied to " + EncodeName(request.directory());
    const auto add = [text, by = request.operator_()](Components& parts) {
      parts.events.Add(Severity::kInfo, "backup.written", text, {.by = by});
    };
    const auto term = context_.term.Borrow();
    if (term == nullptr || !term->Commit(add).ok()) CAIRN_LOG(Info, "{} (by {})", text, request.operator_());
  }

  bool IsSeeding() const {
    const proto::MasterGroupStatus group = leadership_.Group();
    for (const proto::MasterStatus& master : group.masters()) {
      if (master.name() == group.answered_by()) return master.role() == "seeding";
    }
    return false;
  }

  MasterContext& context_;
  Leadership& leadership_;
  const AdminGate& gate_;
  const LeaderForwarder forwarder_;
  std::counting_semaphore<kMaxStoreReaders> store_readers_{kMaxStoreReaders};
};

}  // namespace

std::unique_ptr<grpc::Service> MakeMasterService(MasterContext& context, Leadership& leadership,
                                                 const AdminGate& gate) {
  return std::make_unique<MasterServiceImpl>(context, leadership, gate);
}

}  // namespace cairn::master
