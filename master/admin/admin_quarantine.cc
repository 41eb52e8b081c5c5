// Lists, restores and approves replicas that were set aside, one page of one server for each call.
#include "master/admin/admin_quarantine.h"

#include <fmt/format.h>

#include <memory>

#include "common/escape.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/reconfigurations.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/recovery/lineage.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int kQuarantinePage = 250;

class QuarantineCall : public std::enable_shared_from_this<QuarantineCall> {
 public:
  using Done = std::function<void(proto::QuarantineResponse)>;

  QuarantineCall(const QuarantineAdmin::Deps& deps, const proto::QuarantineRequest& request, Done done)
      : deps_(deps), request_(request), server_(request.server()), done_(std::move(done)) {}

  void Start() {
    if (!proto::QuarantineAction_IsValid(request_.action()))
      return Fail({StatusCode::kNotSupported, "this master does not know the action; upgrade it"});
    if (!deps_.servers.IsUp(server_))
      return Fail({StatusCode::kUnavailable, ToString(server_) + " is not up; start it and try again"});
    if (request_.action() == proto::QUARANTINE_LIST_HELD || request_.action() == proto::QUARANTINE_APPROVE)
      return AnswerHeld();
    if (!AbilitiesOf(deps_.meta, server_).features.Has(Feature::kQuarantineCommands)) {
      return Fail(
          {StatusCode::kNotSupported,
           ToString(server_) + " runs a release that cannot list or restore its quarantine; upgrade it"});
    }
    if (request_.action() == proto::QUARANTINE_READ) return Read();
    proto::ChunkCommand command;
    command.set_chunk(request_.after());
    command.mutable_list_quarantine()->set_max_replicas(kQuarantinePage);
    Send(std::move(command),
         [self = shared_from_this()](const CommandOutcome& outcome) { self->OnListed(outcome); });
  }

 private:
  void Fail(const Status& status) {
    *response_.mutable_status() = ToProto(status);
    done_(response_);
  }

  void Send(proto::ChunkCommand command, Commander::Done done) {
    deps_.commander.Send(server_, std::move(command),
                         deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli,
                         std::move(done));
  }

  proto::QuarantinedReplica* Add(ChunkId chunk, uint64_t length, const char* state) {
    proto::QuarantinedReplica* replica = response_.add_replicas();
    replica->set_server(server_.value());
    replica->set_chunk(chunk.value());
    replica->set_length(length);
    replica->set_state(state);
    const auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(chunk));
    if (record && record->state() != proto::CHUNK_DELETING)
      replica->set_path(PathOfChunk(deps_.meta, *record));
    if (response_.replicas_size() == kQuarantinePage) response_.set_next(chunk.value());
    return replica;
  }

  void Read() {
    proto::ChunkCommand command;
    command.set_chunk(request_.chunk());
    command.mutable_read_aside()->set_offset(request_.offset());
    Send(std::move(command), [self = shared_from_this()](const CommandOutcome& outcome) {
      if (!outcome.status.ok()) return self->Fail(outcome.status.WithContext(ToString(self->server_)));
      self->Add(ChunkId(self->request_.chunk()), outcome.info.length, "read");
      self->response_.set_data(outcome.data);
      *self->response_.mutable_stamp() = ToProto(outcome.info.accepted);
      self->done_(self->response_);
    });
  }

  void AnswerHeld() {
    const bool approve = request_.action() == proto::QUARANTINE_APPROVE;
    const auto& held = deps_.audit.strays().Held(server_);
    for (auto it = held.upper_bound(ChunkId(request_.after())); it != held.end() && response_.next() == 0;
         ++it) {
      Add(it->first, it->second, approve ? "approved" : "held");
    }
    if (approve && !response_.replicas().empty()) {
      for (const proto::QuarantinedReplica& replica : response_.replicas()) {
        deps_.audit.strays().Approve(server_, ChunkId(replica.chunk()));
        deps_.audit.Query(ChunkId(replica.chunk()), server_);
      }
      deps_.events.Add(Severity::kWarning, "quarantine.approved",
                       fmt::format("{} replicas of no file on {} go into quarantine",
                                   response_.replicas_size(), ToString(server_)),
                       {.server = server_, .by = request_.operator_()});
    }
    done_(response_);
  }

  void OnListed(const CommandOutcome& outcome) {
    if (!outcome.status.ok()) return Fail(outcome.status.WithContext(ToString(server_)));
    for (size_t i = 0; i < outcome.listed.size(); ++i) {
      const replication::ReplicaInfo& info = outcome.listed[i];
      proto::QuarantinedReplica* replica = Add(info.chunk, info.length, "quarantined");
      if (const InodeId file = info.lineage.inode) {
        replica->set_origin(InodeExists(deps_.meta, file) ? PathOf(deps_.meta, file)
                                                          : "inode " + ToString(file));
        replica->set_origin_index(info.lineage.index);
      }
      if (i < outcome.quarantine_until.size()) replica->set_erased_unix_seconds(outcome.quarantine_until[i]);
      const bool of_a_file = request_.action() == proto::QUARANTINE_RESTORE && !replica->path().empty();
      if (!of_a_file && request_.action() != proto::QUARANTINE_RESTORE_ALL) continue;
      if (Superseded(info)) {
        replica->set_error("its file has gone on without these writes, after a restore or an accepted loss");
        continue;
      }
      proto::ChunkCommand command;
      command.set_chunk(info.chunk.value());
      command.mutable_unquarantine();
      ++waiting_;
      Send(std::move(command), [self = shared_from_this(), replica](const CommandOutcome& answer) {
        self->OnRestored(answer, replica);
        self->FinishOne();
      });
    }
    FinishOne();
  }

  // The audit would set it aside again at once.
  bool Superseded(const replication::ReplicaInfo& info) {
    const auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(info.chunk));
    return record && record->state() == proto::CHUNK_SEALED &&
           !IsRecordedCopy(*record, server_, info.chunk) && info.accepted < FromProto(record->sealed()) &&
           info.accepted.seq > record->sealed().seq();
  }

  void OnRestored(const CommandOutcome& outcome, proto::QuarantinedReplica* replica) {
    if (!outcome.status.ok()) return replica->set_error(EscapeInvalidUtf8(outcome.status.message()));
    replica->set_state("restored");
    replica->clear_erased_unix_seconds();
    ++restored_;
    const ChunkId chunk(replica->chunk());
    const auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(chunk));
    if (!record) return deps_.audit.strays().Hold(server_, chunk, replica->length());
    deps_.ids.Pass(outcome.info.promised);  // another master may have erased it
    deps_.forgotten.OnReplica(server_, outcome.info, *record);
    deps_.audit.Query(chunk, server_);
    if (IsCoded(*record)) deps_.audit.LookForSurplus(chunk, server_);
    deps_.repair.Look(WholeChunkOf(chunk));
  }

  void FinishOne() {
    if (--waiting_ > 0) return;
    if (restored_ > 0) {
      deps_.reconfigurations.OnServerUp(server_);  // recoveries that wait ask it again
      deps_.events.Add(
          Severity::kInfo, "quarantine.restored",
          fmt::format("{} replicas on {} were restored from quarantine", restored_, ToString(server_)),
          {.server = server_, .by = request_.operator_()});
    }
    done_(response_);
  }

  const QuarantineAdmin::Deps& deps_;
  const proto::QuarantineRequest request_;
  const ServerId server_;
  const Done done_;
  proto::QuarantineResponse response_;
  size_t waiting_ = 1;  // the listing, and each restore
  size_t restored_ = 0;
};

}  // namespace

void QuarantineAdmin::AnswerQuarantine(const proto::QuarantineRequest& request,
                                       std::function<void(proto::QuarantineResponse)> done) {
  std::make_shared<QuarantineCall>(deps_, request, std::move(done))->Start();
}

}  // namespace cairn::master
