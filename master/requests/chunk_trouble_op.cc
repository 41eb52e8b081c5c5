#include "master/requests/chunk_trouble_op.h"

#include <algorithm>

#include "common/log.h"
#include "master/chunks/chunk_evidence.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/next_members.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/log/commit_pipeline.h"
#include "master/placement/placement.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/requests/refusal_log.h"
#include "master/runtime/options.h"
#include "master/runtime/request_metrics.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/term.h"
#include "master/servers/chunk_placer.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kTroubleRetryNanos = 500 * kNanosPerMilli;

}  // namespace

void ChunkTroubleRequestOp::NoteTroubles() {
  const proto::ChunkTroubleOp& op = request_.chunk_trouble();
  const ChunkId chunk(op.chunk());
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  const bool from_writer = record && record->writer_session() == session.value() && record->epoch() == op.epoch();
  for (const proto::MemberTrouble& member : op.members()) {
    if (from_writer && member.has_confirmed_seq() && IsMember(*record, ServerId(member.server())))
      deps_.evidence.AddDropped(chunk, Epoch(op.epoch()), ServerId(member.server()), member.confirmed_seq());
    const Status status = FromProto(member.status());
    deps_.history.Add(
        chunk, deps_.time.wall(),
        "session " + ToString(session) + " reports " + ToString(ServerId(member.server())) + ": " + status.ToString());
    deps_.audit.OnTrouble(chunk, ServerId(member.server()), Epoch(op.epoch()), status);
    if (!status.ok()) deps_.metrics.LeftBehind(member.server());
    if (status.code() == StatusCode::kResourceExhausted) deps_.repair.OnTooSlow(ServerId(member.server()));
  }
  deps_.repair.Look(chunk);
}

std::vector<ServerId> ChunkTroubleRequestOp::ChooseMembers(const proto::ChunkRecord& record, std::string* problem) {
  const proto::ChunkTroubleOp& op = request_.chunk_trouble();
  std::vector<ServerId> good;
  std::vector<ServerId>
      troubled;  // up, but the writer could not write there: better than nobody, a sync brings it back
  for (uint32_t id_value : record.members()) {
    const ServerId member(id_value);
    if (!deps_.servers.IsUp(member)) continue;
    const bool trouble =
        std::any_of(op.members().begin(), op.members().end(), [&](const proto::MemberTrouble& one) {
          return one.server() == id_value && one.status().code() != 0;
        });
    (trouble ? troubled : good).push_back(member);
  }
  const uint32_t write_quorum = deps_.chooser.NextWriteQuorum(record);
  auto policy = EffectivePolicy(deps_.meta, InodeId(record.inode()));
  PlacementRequest request;
  request.replicas = record.replicas();
  request.write_quorum = write_quorum;
  request.keep = good;
  request.exclude = troubled;
  std::string storage_class;
  ServerSet allowed;
  if (policy.ok()) {
    auto domain = ParseFailureDomain(policy->failure_domain());
    if (domain.ok()) request.domain = *domain;
    storage_class = policy->storage_class();
    allowed = ServersOf(*policy);
    request.scatter_width = policy->scatter_width();
  }
  std::vector<PlacementServer> candidates = deps_.servers.ForPlacement(storage_class, allowed);
  for (PlacementServer& server : candidates) {  // its heartbeat may not have said so yet
    server.full |= std::ranges::any_of(op.members(), [&](const proto::MemberTrouble& one) {
      return ServerId(one.server()) == server.server &&
             FromProto(one.status()).code() == StatusCode::kNoSpace;
    });
  }
  auto placed =
      PlaceForWriter(request, std::move(candidates), deps_.servers, deps_.meta, deps_.seeds.NextSeed());
  if (!placed.ok()) {  // the troubled ones may complete a quorum
    request.write_quorum = 0;
    placed = Place(request, deps_.servers.ForPlacement(storage_class, allowed), op.chunk());
  }
  std::vector<ServerId> members = placed.ok() ? *placed : good;
  for (ServerId server : troubled) {
    if (members.size() < record.replicas() && !std::ranges::contains(members, server)) members.push_back(server);
  }
  // Down members complete the set, so that they are brought up to date when they come back.
  for (uint32_t id_value : record.members()) {
    if (members.size() < write_quorum) break;
    if (members.size() < record.replicas() && !std::ranges::contains(members, ServerId(id_value)))
      members.push_back(ServerId(id_value));
  }
  if (members.size() >= write_quorum) return members;

  std::string reasons;
  for (uint32_t id_value : record.members()) {
    std::string reason = deps_.servers.DownReason(ServerId(id_value), deps_.time.now());
    for (const proto::MemberTrouble& one : op.members()) {
      if (reason.empty() && one.server() == id_value && one.status().code() != 0) {
        reason = ToString(ServerId(id_value)) + " " + one.status().message();
      }
    }
    if (!reason.empty()) reasons += (reasons.empty() ? "" : ", ") + reason;
  }
  *problem = "write refused: " + std::to_string(good.size()) + " of the " +
             std::to_string(write_quorum) + " confirmations required for chunk " +
             ToString(ChunkId(op.chunk())) + " (" + reasons + ")";
  return {};
}

Status ChunkTroubleRequestOp::TakeBack(const proto::ChunkRecord& record, ReconfigureDone done) {
  const proto::ChunkTroubleOp& op = request_.chunk_trouble();
  std::vector<ServerId> back;
  std::vector<ServerId> away;
  for (const proto::MemberTrouble& member : op.members()) {
    (member.status().code() == 0 ? back : away).emplace_back(member.server());
  }
  uint32_t expected = 0;
  for (uint32_t server : record.members()) {
    if (!std::ranges::contains(away, ServerId(server)) && deps_.servers.IsUp(ServerId(server))) ++expected;
  }
  return deps_.repair.TakeBack(ChunkId(op.chunk()), expected, back, std::move(done));
}

Progress ChunkTroubleRequestOp::Try() {
  const proto::ChunkTroubleOp& op = request_.chunk_trouble();
  const ChunkId chunk(op.chunk());
  if (!noted_) {
    noted_ = true;
    NoteTroubles();
    deadline_ns_ = deps_.time.now() + deps_.options.write_timeout_ms * kNanosPerMilli;
    const auto back = [](const proto::MemberTrouble& member) { return member.status().code() == 0; };
    if (!op.need_replacement() && std::none_of(op.members().begin(), op.members().end(), back)) return Reply({});
  }
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || record->inode() != op.inode() || !InodeExists(deps_.meta, InodeId(op.inode()))) {
    return Fail(Status(StatusCode::kLeaseLost, "chunk " + ToString(chunk) + " is not part of the file any more"));
  }
  // Its writer is just truncating the file, and will not ask again.
  if (record->state() == proto::CHUNK_DELETING)
    return Fail(Status(StatusCode::kBusy, "chunk " + ToString(chunk) + " is being deleted"));
  auto lease = WriteLeaseOf(deps_.meta, InodeId(op.inode()));
  if (!lease || lease->session != session || lease->vanished || record->state() == proto::CHUNK_SEALED) {
    return Fail(
        Status(StatusCode::kLeaseLost, "the session does not hold the write lease of inode " + std::to_string(op.inode())));
  }
  auto answer = [&] {
    proto::Reply reply;
    *reply.mutable_layout()->add_chunks() = LayoutOf(chunk, *record);
    reply.set_log_index(deps_.pipeline.log_index());
    return Reply(std::move(reply));
  };
  if (finished_) {
    if (outcome_.ok()) return answer();
    if (!op.need_replacement()) return Fail(outcome_);
    deps_.refusals.RememberRefusal(InodeId(op.inode()), outcome_);
    CAIRN_LOG(Warning, "session {}: {}", session.value(), outcome_.message());
    return Fail(outcome_);
  }
  if (running_) return Progress::kWaiting;

  auto done = [&deps = deps_, me = id](const Status& status) {
    auto* self = deps.scheduler.FindOperation<ChunkTroubleRequestOp>(me);
    if (self == nullptr) return;
    self->finished_ = true;
    self->outcome_ = status;
    deps.scheduler.Wake(me);
  };
  if (ReconfigureOp* other = deps_.reconfigurations.Running(chunk)) {
    running_ = true;
    other->AddListener(done);  // also when it has activated: nobody hears of that before it is on disk
    return Progress::kWaiting;
  }
  if (record->epoch() > op.epoch()) return answer();  // changed already; the writer asks with what it knew before
  if (!op.need_replacement()) {
    const Status begun = TakeBack(*record, done);
    running_ = begun.ok();
    return running_ ? Progress::kWaiting : Fail(begun);
  }
  std::string problem;
  std::vector<ServerId> members = ChooseMembers(*record, &problem);
  if (members.empty()) {
    if (deps_.time.now() >= deadline_ns_) {
      const Status refusal(StatusCode::kNoQuorum, problem);
      deps_.refusals.RememberRefusal(InodeId(op.inode()), refusal);
      CAIRN_LOG(Warning, "session {}: {}", session.value(), refusal.message());
      return Fail(refusal);
    }
    WakeAfter(std::min(kTroubleRetryNanos, std::max<int64_t>(deadline_ns_ - deps_.time.now(), kNanosPerMilli)));
    return Progress::kWaiting;
  }
  running_ = true;
  ReconfigureRequest request;
  request.chunk = chunk;
  request.purpose = replication::ReconfigurePurpose::kLiveWriter;
  request.members = std::move(members);
  request.reason = "its writer is below the quorum";
  request.disks_full = std::ranges::any_of(
      op.members(), [](const proto::MemberTrouble& member) { return FromProto(member.status()).code() == StatusCode::kNoSpace; });
  request.give_up_ns = deadline_ns_;
  deps_.reconfigurations.Start(std::move(request), done);
  return Progress::kWaiting;
}

}  // namespace cairn::master
