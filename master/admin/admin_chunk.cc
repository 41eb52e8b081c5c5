#include "master/admin/admin_chunk.h"

#include <algorithm>
#include <memory>

#include "common/escape.h"
#include "common/log.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/form_adoption.h"
#include "master/chunks/next_members.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/cold/cold_keeper.h"
#include "master/cold/warmer.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/recovery/history_gate.h"
#include "master/repair/chunk_loss.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kQueryNanos = 3 * kNanosPerSecond;
constexpr int64_t kAcceptLossWaitNanos = 10 * kNanosPerSecond;

std::string StateOf(const proto::ChunkRecord& record, const replication::ReplicaInfo& info) {
  if (info.tombstone) return "tombstone";
  if (info.corrupt) return "corrupt";
  const Stamp sealed = FromProto(record.sealed());
  if (record.state() == proto::CHUNK_OPEN) {
    return info.accepted.epoch == Epoch(record.epoch()) || info.accepted == FromProto(record.base())
               ? "current"
               : "stale";
  }
  return info.accepted == sealed ? "current" : "stale";
}

struct Explanation {
  proto::ExplainChunkResponse response;
  proto::ChunkRecord record;
  InodeId file;  // through which it was asked for, if any
  size_t waiting = 0;
  std::function<void(proto::ExplainChunkResponse)> done;
};

void FillRecord(const ChunkAdmin::Deps& deps, ChunkId chunk, Explanation* explanation) {
  const proto::ChunkRecord& record = explanation->record;
  proto::ExplainChunkResponse& response = explanation->response;
  const ShownReader shown(deps.meta);
  const std::vector<InodeId> files = FilesOfChunk(deps.meta, record);
  const InodeId inode = explanation->file || files.empty() ? explanation->file : files.front();
  response.set_chunk(chunk.value());
  response.set_inode(inode.value());
  response.set_index(record.index());
  response.set_epoch(record.epoch());
  response.set_replicas(record.replicas());
  response.set_write_quorum(record.write_quorum());
  *response.mutable_base() = record.base();
  *response.mutable_sealed() = record.sealed();
  *response.mutable_durable() = record.durable();
  response.set_length(record.length());
  response.set_state(deps.reconfigurations.Running(chunk) != nullptr ? "recovering" : ChunkStateName(record));
  response.set_writer_session(record.writer_session());
  if (InodeExists(shown, inode)) {
    response.set_path(PathOf(shown, inode));
    response.set_chunks_of_inode(ChunksOfInode(shown, inode, 0, ChunkAdmin::kMostChunksCounted).size());
  }
  if (files.empty()) response.add_reasons("no file shows it any more; it is deleted once a write quorum confirms");
  if (files.size() > 1) {
    response.add_reasons("it is shared by " + std::to_string(files.size()) + " files, among them " +
                         PathOf(shown, files[files.front() == inode ? 1 : 0]));
  }
  if (!record.detail().empty()) response.add_reasons(record.detail());
  if (!record.pending_reason().empty())
    response.add_reasons("procedure under way: " + record.pending_reason());
  if (record.has_loss()) {
    response.add_reasons("loss accepted by " + record.loss().operator_() + ": " + record.loss().reason());
  }
  const RepairPlan plan = deps.repair.PlanOf(chunk, record);
  if (!plan.reason.empty()) response.add_reasons(plan.reason);
  if (deps.deletes.Concerns(chunk)) response.add_reasons("a delete is being decided or taken back");
  response.set_cold(EscapeInvalidUtf8(deps.cold.Explain(chunk, record)));
  response.set_next_attempt(deps.repair.NextAttempt(chunk));
}

void FillAnswer(const ReplicaAudit& audit, const proto::ChunkRecord& record, const CommandOutcome& outcome, ChunkId chunk,
                proto::ReplicaStatus* replica) {
  replica->set_reachable(outcome.answered);
  const ReplicaDifference* noted = audit.Find(chunk, ServerId(replica->server()));
  if (!outcome.answered) {
    replica->set_state("unreachable");
    replica->set_detail(outcome.status.message());
  } else if (outcome.status.code() == StatusCode::kUnknownChunk) {
    replica->set_state("missing");
  } else if ((!outcome.status.ok() && !outcome.info.read_only) || !outcome.has_info) {
    replica->set_state("unknown");
    replica->set_detail(outcome.status.ToString());
  } else {
    replica->set_state(outcome.info.read_only ? "read-only" : StateOf(record, outcome.info));
    replica->set_promised(outcome.info.promised.value());
    *replica->mutable_accepted() = ToProto(outcome.info.accepted);
    *replica->mutable_durable() = ToProto(outcome.info.durable);
    replica->set_length(outcome.info.length);
  }
  if (noted != nullptr && replica->detail().empty()) replica->set_detail(noted->detail);
}

// Who goes on with the chunk: the members that are up, and others in the place of those that are not. Empty, so that the old ones
// are waited for, when there are too few servers for the write quorum.
std::vector<ServerId> MembersAfterLoss(const ChunkAdmin::Deps& deps, const proto::ChunkRecord& record) {
  std::vector<ServerId> up;
  for (uint32_t member : record.members()) {
    if (deps.servers.IsUp(ServerId(member))) up.emplace_back(member);
  }
  return deps.chooser.MembersAround(record, std::move(up));
}

// Who has something of the chunk and is no member. A restored backup does not know to whom it was moved since, and their copies may be the
// only ones.
void FindOutside(const ChunkAdmin::Deps& deps, ChunkId chunk, const proto::ChunkRecord& record, std::function<void(std::vector<ServerId>)> done) {
  struct Found {
    std::vector<ServerId> servers;
    size_t waiting = 1;
    std::function<void(std::vector<ServerId>)> done;
  };
  auto found = std::make_shared<Found>();
  found->done = std::move(done);
  const auto finish_one = [found] {
    if (--found->waiting == 0) found->done(std::move(found->servers));
  };
  for (const auto& [id, server] : deps.servers.all()) {
    if (!server.up || IsRecordedCopy(record, id, chunk)) continue;
    ++found->waiting;
    proto::ChunkCommand command;
    command.set_chunk(chunk.value());
    command.mutable_query();
    deps.commander.Send(id, std::move(command), deps.time.now() + kQueryNanos, [found, finish_one, id = id, least = IsCoded(record) ? record.sealed().seq() : 0](const CommandOutcome& outcome) {
      if (outcome.status.ok() && outcome.has_info && outcome.info.accepted != Stamp{} && outcome.info.accepted.seq >= least) found->servers.push_back(id);
      finish_one();
    });
  }
  finish_one();
}

}  // namespace

void ChunkAdmin::ExplainChunk(const proto::ExplainChunkRequest& request, std::function<void(proto::ExplainChunkResponse)> done) {
  auto explanation = std::make_shared<Explanation>();
  explanation->done = std::move(done);
  auto refuse = [&](StatusCode code, std::string message) {
    *explanation->response.mutable_status() = ToProto(Status(code, std::move(message)));
    explanation->done(std::move(explanation->response));
  };
  ChunkId chunk = WholeChunkOf(ChunkId(request.chunk()));
  if (!chunk) {
    auto found = ChunkAtIndex(ShownReader(deps_.meta), InodeId(request.inode()), request.index());
    if (!found) {
      return refuse(StatusCode::kNotFound, "inode " + std::to_string(request.inode()) +
                                               " has no chunk number " + std::to_string(request.index()) +
                                               " (a hole, or empty)");
    }
    chunk = *found;
    explanation->file = InodeId(request.inode());
  }
  auto record = ChunkRecordOf(deps_.meta, chunk);
  explanation->response.set_chunk(chunk.value());
  for (const std::string& event : deps_.history.Of(chunk)) explanation->response.add_history(event);
  if (!record) return refuse(StatusCode::kNotFound, "chunk " + ToString(chunk) + " is not recorded");
  explanation->record = *record;
  FillRecord(deps_, chunk, explanation.get());

  const auto& members = explanation->record.members();
  explanation->waiting = static_cast<size_t>(members.size()) + 1;
  auto finish_one = [explanation] {
    if (--explanation->waiting == 0) explanation->done(std::move(explanation->response));
  };
  for (int i = 0; i < members.size(); ++i) {
    proto::ReplicaStatus* replica = explanation->response.add_members();
    replica->set_server(members[i]);
    if (IsCoded(*record)) replica->set_fragment(PositionOf(StoredIdAt(chunk, *record, ServerId(members[i]))));
    if (const ServerInfo* server = deps_.servers.Find(ServerId(members[i])))
      replica->set_address(server->address);
  }
  for (int i = 0; i < members.size(); ++i) {
    const ServerId server(members[i]);
    if (!deps_.servers.IsUp(server)) {
      CommandOutcome outcome;
      outcome.status = Status(StatusCode::kUnavailable, deps_.servers.DownReason(server, deps_.time.now()));
      FillAnswer(deps_.audit, explanation->record, outcome, chunk, explanation->response.mutable_members(i));
      finish_one();
      continue;
    }
    proto::ChunkCommand command;
    command.set_chunk(StoredIdAt(chunk, *record, server).value());
    command.mutable_query();
    deps_.commander.Send(server, std::move(command), deps_.time.now() + kQueryNanos,
                         [this, explanation, finish_one, chunk, i](const CommandOutcome& outcome) {
                           FillAnswer(deps_.audit, explanation->record, outcome, chunk, explanation->response.mutable_members(i));
                           finish_one();
                         });
  }
  finish_one();
}

void ChunkAdmin::AcceptLoss(const proto::AcceptLossRequest& request, std::function<void(proto::AcceptLossResponse)> done) {
  const ChunkId chunk(request.chunk());
  proto::AcceptLossResponse response;
  auto record = ChunkRecordOf(deps_.meta, chunk);
  Status status;
  if (!record) {
    status = Status(StatusCode::kNotFound, "chunk " + ToString(chunk) + " is not recorded");
  } else if (request.reason().empty() || request.operator_().empty()) {
    status =
        Status(StatusCode::kInvalidArgument, "accepting a loss needs a reason and the name of who decides");
  } else if (!deps_.gate.open()) {
    status = Status(StatusCode::kUnavailable, deps_.gate.Reason());
  } else if (request.only_if_lost() && !deps_.losses.LossOf(chunk, *record)) {
    response.set_outcome("not lost any more; nothing was given up");
    return done(std::move(response));
  }
  if (status.ok()) {
    proto::LogCommand command;
    command.mutable_accept_loss()->set_chunk(chunk.value());
    command.mutable_accept_loss()->set_reason(request.reason());
    command.mutable_accept_loss()->set_operator_(request.operator_());
    status = FromProto(deps_.pipeline.Apply(command).reply.status());
  }
  if (!status.ok()) {
    *response.mutable_status() = ToProto(status);
    done(std::move(response));
    return;
  }
  deps_.events.Add(
      Severity::kWarning, "loss.accepted",
      "the loss of the newest data of chunk " + ToString(chunk) + " was accepted: " + request.reason(),
      {.chunk = chunk, .inode = InodeId(record->inode()), .by = request.operator_()});
  deps_.history.Add(chunk, deps_.time.wall(), "loss accepted by " + request.operator_() + ": " + request.reason());

  // Answered when the procedure ends, or after a while with what it still waits for.
  auto answer = std::make_shared<std::function<void(proto::AcceptLossResponse)>>(std::move(done));
  auto respond = [answer](const Status& outcome, std::string text) {
    if (!*answer) return;
    proto::AcceptLossResponse result;
    *result.mutable_status() = ToProto(outcome);
    result.set_outcome(std::move(text));
    (*answer)(std::move(result));
    *answer = nullptr;
  };
  auto finished = [this, chunk, respond](const Status& outcome) {
    const auto left = ChunkRecordOf(deps_.meta, chunk);
    if (outcome.ok() && (!left || left->length() == 0)) return respond(outcome, "nothing was left of the chunk; it reads as zeros");
    respond(outcome,
            outcome.ok() ? "the chunk goes on with the newest data that was left" : outcome.message());
  };
  FindOutside(deps_, chunk, *record, [this, chunk, finished, respond](std::vector<ServerId> outside) {
    auto now = ChunkRecordOf(deps_.meta, chunk);
    if (!now) return finished(Status(StatusCode::kNotFound, "chunk " + ToString(chunk) + " was deleted meanwhile"));
    if (IsCoded(*now)) {
      if (deps_.forms.PendingSince(chunk)) return finished(Status::Ok());  // its adoption waited for this
      const auto salvaged = [respond](const Status& outcome) {
        respond(outcome, outcome.ok() ? "what its lost fragments held now reads as zeros, in pieces of 64 KiB throughout the chunk, also in snapshots and clones"
                                      : outcome.message());
      };
      // Replicas that its cooling has left behind are whole, unlike what can be salvaged.
      const Status begun = outside.empty() ? deps_.warmer.Start(chunk, Warmer::Purpose::kAcceptedLoss, salvaged)
                                           : deps_.forms.AdoptReplicas(chunk, *now, outside);
      if (!begun.ok()) return finished(begun);
      if (std::exchange(outside, {}).empty()) return;
      now = ChunkRecordOf(deps_.meta, chunk);
    }
    if (ReconfigureOp* running = deps_.reconfigurations.Running(chunk)) {
      running->AddListener(finished);
      running->DeclareLossAccepted(MembersAfterLoss(deps_, *now), std::move(outside));
      return;
    }
    ReconfigureRequest procedure;
    procedure.chunk = chunk;
    procedure.purpose = now->writer_lease() != 0 ? replication::ReconfigurePurpose::kVanishedWriter
                                                 : replication::ReconfigurePurpose::kRepair;
    procedure.accept_loss = true;
    procedure.members = MembersAfterLoss(deps_, *now);
    procedure.outside = std::move(outside);
    procedure.reason = "an operator accepted the loss of what no reachable server holds";
    deps_.reconfigurations.Start(std::move(procedure), finished);
  });
  deps_.timers.At(deps_.time.now() + kAcceptLossWaitNanos, [this, chunk, respond] {
    ReconfigureOp* running = deps_.reconfigurations.Running(chunk);
    respond(Status::Ok(),
            "recorded; still waiting: " + (running != nullptr ? running->WaitReason() : std::string()));
  });
}

}  // namespace cairn::master
