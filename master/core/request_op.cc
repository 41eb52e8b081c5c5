#include "master/core/request_op.h"

#include <algorithm>

#include "common/log.h"
#include "master/cluster/placement.h"
#include "master/cluster/repair_manager.h"
#include "master/core/delete_ahead.h"
#include "master/core/reconfigure_op.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr int64_t kSlowNanos = kNanosPerSecond;
constexpr int64_t kUndecidedNanos = 20 * kNanosPerMilli;

// The file or directory that a request is about, for the log; 0: none.
uint64_t SubjectOf(const proto::Request& request) {
  const auto* field = proto::Request::descriptor()->FindFieldByNumber(request.op_case());
  if (field == nullptr || field->message_type() == nullptr) return 0;
  const google::protobuf::Message& op = request.GetReflection()->GetMessage(request, field);
  for (const char* name : {"inode", "parent", "from_parent"}) {
    const auto* subject = op.GetDescriptor()->FindFieldByName(name);
    if (subject != nullptr && subject->cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_UINT64)
      return op.GetReflection()->GetUInt64(op, subject);
  }
  return 0;
}

// The client logs the same session and request numbers (client/session/session.cc).
void LogAnswer(SessionId session, const proto::Request& request, const proto::Reply& reply, int64_t took_ns) {
  const bool slow = took_ns >= kSlowNanos;
  const LogLevel level = slow ? LogLevel::kInfo : LogLevel::kDebug;
  if (!LogEnabled(level)) return;
  const auto* field = proto::Request::descriptor()->FindFieldByNumber(request.op_case());
  const std::string text =
      fmt::format("{}session={} request={} op={} inode={} took_ms={} index={} {}", slow ? "slow: " : "", session.value(),
                  request.number(), field == nullptr ? "unknown" : field->name(), SubjectOf(request),
                  took_ns / kNanosPerMilli, reply.log_index(), FromProto(reply.status()).ToString());
  LogLine(level, text);
}

bool WriterVanished(Core& core, InodeId inode) {
  const auto lease = WriteLeaseOf(core.txn(), inode);
  return lease && lease->vanished;
}

}  // namespace

Progress RequestOp::Step(Core& core) {
  if (ended_) {
    Abandon(core);
    return Progress::kFinished;
  }
  if (taken_up_ns_ == 0) taken_up_ns_ = core.request_metrics().Now();
  if (core.tail().MayBeMissing() && core.sessions().InGrace(core.now())) {
    core.WaitForGrace(id);
    return Progress::kWaiting;
  }
  return Try(core);
}

Progress RequestOp::Reply(Core& core, proto::Reply reply) {
  reply.set_number(request_.number());
  core.request_metrics().Answered(request_.op_case(), taken_up_ns_, reply.status().code() == 0);
  if (taken_up_ns_ != 0) LogAnswer(session, request_, reply, core.request_metrics().Now() - taken_up_ns_);
  core.Answer(session, std::move(reply));
  return Progress::kFinished;
}

Progress RequestOp::Fail(Core& core, const Status& status) {
  if (Session* asking = core.sessions().Find(session); asking != nullptr && Changes()) {
    asking->refused[request_.number()] = status;
    // Of so many the oldest one's repeat has long arrived: a client sends all of them when its stream is back.
    if (asking->refused.size() > core.options().max_requests_per_session) asking->refused.erase(asking->refused.begin());
  }
  proto::Reply reply;
  *reply.mutable_status() = ToProto(status);
  return Reply(core, std::move(reply));
}

proto::LogCommand RequestOp::NewCommand() const {
  proto::LogCommand command;
  command.set_session(session.value());
  command.set_request_number(request_.number());
  command.set_acked_through(request_.acked_through());
  *command.mutable_credentials() = request_.credentials();
  return command;
}

void RequestOp::WakeAfter(Core& core, int64_t nanos) {
  core.timers().At(core.now() + nanos, [&core, me = id] { core.Wake(me); });
}

bool RequestOp::Available(Core& core, InodeId inode, Status* failure) {
  if (core.delete_ahead().GiveWay(inode)) {
    core.Wake(id);  // from the start: the epoch that it has is below that of the abort
    return false;
  }
  const bool blocked = core.inodes().LockedByOther(inode, id) || WriterVanished(core, inode);
  return Unblocked(core, inode, blocked, failure);
}

bool RequestOp::Recovered(Core& core, InodeId inode, Status* failure) {
  return Unblocked(core, inode, WriterVanished(core, inode), failure);
}

bool RequestOp::Unblocked(Core& core, InodeId inode, bool blocked, Status* failure) {
  if (!blocked) {
    if (blocked_by_ == inode) blocked_since_ns_ = 0;  // what it waits for next has a time of its own
    return true;
  }
  const int64_t timeout_ns = core.options().write_timeout_ms * kNanosPerMilli;
  if (blocked_since_ns_ == 0) {
    blocked_by_ = inode;
    blocked_since_ns_ = core.now();
    WakeAfter(core, timeout_ns);
  }
  if (core.now() - blocked_since_ns_ >= timeout_ns) {
    std::string reason = "inode " + ToString(inode) + " is busy";
    auto recovery = core.running().recoveries.find(inode);
    if (recovery != core.running().recoveries.end()) {
      if (auto* op = core.FindOperation<Operation>(recovery->second)) reason = op->WaitReason();
    }
    *failure = Status(StatusCode::kNoQuorum, "gave up after " + FormatSeconds(timeout_ns) + ": " + reason);
    core.RememberRefusal(inode, *failure);
    return false;
  }
  core.inodes().Wait(inode, id);
  return false;
}

bool RequestOp::WaitsForServers(Core& core, const Status& placement) {
  if (placement.code() != StatusCode::kNoQuorum) return false;
  if (unplaced_since_ns_ == 0) unplaced_since_ns_ = core.now();
  const int64_t left_ns = unplaced_since_ns_ + core.options().write_timeout_ms * kNanosPerMilli - core.now();
  if (left_ns <= 0) return false;
  WakeAfter(core, std::min<int64_t>(left_ns, 200 * kNanosPerMilli));
  return true;
}

bool RequestOp::WaitsForProcedure(Core& core, const proto::Reply& reply) {
  const bool opens = request_.has_announce() || request_.has_lease() || request_.has_create();
  if (!opens || reply.status().code() != static_cast<uint32_t>(StatusCode::kBusy)) {
    busy_since_ns_ = 0;
    return false;
  }
  if (busy_since_ns_ == 0) busy_since_ns_ = core.now();
  if (core.now() - busy_since_ns_ >= core.options().write_timeout_ms * kNanosPerMilli) return false;
  WakeAfter(core, 50 * kNanosPerMilli);
  return true;
}

std::optional<Progress> RequestOp::WaitForRecord(Core& core, InodeId inode, uint64_t first, uint32_t count) {
  const auto& activations = core.running().activations;
  const auto it = activations.find(inode);
  if (it != activations.end() && core.options().rules.Hold(ServiceRule::kActivationDurable)) {
    core.WhenDurable(it->second, [&core, me = id] { core.Wake(me); });
    return Progress::kWaiting;
  }
  if (core.forgotten().None()) return std::nullopt;
  std::vector<ChunkId> chunks;
  for (const ChunkAt& at : ChunksOfInode(core.txn(), inode, first, count)) {
    if (at.index - first < count) chunks.push_back(at.chunk);
  }
  Status failure;
  if (Decided(core, inode, core.forgotten().About(chunks), &failure)) return std::nullopt;
  return failure.ok() ? Progress::kWaiting : Fail(core, failure);
}

bool RequestOp::Decided(Core& core, InodeId inode, const std::optional<ForgottenWrites::Doubt>& doubt, Status* failure) {
  if (!doubt) return true;
  if (doubt->log_index != 0) {
    core.WhenDurable(doubt->log_index, [&core, me = id] { core.Wake(me); });
    return false;
  }
  if (undecided_since_ns_ == 0 || core.sessions().InGrace(core.now())) undecided_since_ns_ = core.now();
  // Not longer than the write timeout in any case; and at once when that is over for others.
  const int64_t waited_ns = core.now() - std::min(doubt->since_ns, undecided_since_ns_);
  const int64_t timeout_ns = core.options().write_timeout_ms * kNanosPerMilli;
  if (core.now() - doubt->since_ns < timeout_ns && core.now() - undecided_since_ns_ < timeout_ns) {
    WakeAfter(core, kUndecidedNanos);
    return false;
  }
  *failure = Status(StatusCode::kNoQuorum, "gave up after " + FormatSeconds(waited_ns) + ": " + doubt->reason);
  core.RememberRefusal(inode, *failure);
  return false;
}

bool RequestOp::CallRoll(Core& core, ChunkId chunk) {
  const auto record = ChunkRecordOf(core.txn(), chunk);
  if (!record || !core.repair().EnoughToWrite(chunk, *record, nullptr).ok()) return false;
  const int64_t deadline_ns = core.now() + core.options().command_timeout_ms * kNanosPerMilli;
  for (const uint32_t member : record->members()) {
    if (core.servers().IsUp(ServerId(member))) roll_.Ask(core.commander(), ServerId(member), chunk, deadline_ns, [&core, me = id] { core.Wake(me); });
  }
  return !core.repair().EnoughToWrite(chunk, *record, &roll_).ok();
}

Status RequestOp::AddPlacements(Core& core, const Effects& effects, InodeId parent,
                                proto::LogCommand* command) {
  Status admitted;
  bool asking = false;
  for (ChunkId chunk : effects.chunks_opened) {  // all of them, so that their repairs run side by side
    asking |= CallRoll(core, chunk);
    if (Status status = core.repair().AdmitWriter(chunk, roll_); !status.ok()) admitted = std::move(status);
  }
  if (!admitted.ok()) {
    if (!asking) core.RememberRefusal(request_.has_announce() ? InodeId(request_.announce().inode()) : parent, admitted);
    return admitted;
  }
  for (const InodeChunk& needed : effects.placements_needed) {
    const InodeId owner = needed.inode ? needed.inode : parent;
    CAIRN_ASSIGN_OR_RETURN(const proto::Policy policy, EffectivePolicy(core.txn(), owner));
    PlacementRequest request;
    request.replicas = policy.replicas();
    request.write_quorum = policy.write_quorum();
    CAIRN_ASSIGN_OR_RETURN(request.domain, ParseFailureDomain(policy.failure_domain()));
    request.scatter_width = policy.scatter_width();
    auto placed = Place(request, core.servers().ForPlacement(policy.storage_class()), core.NextSeed());
    if (!placed.ok()) {
      core.RememberRefusal(owner, placed.status());
      return placed.status();
    }
    proto::Placement* placement = command->add_placements();
    placement->set_chunk(core.ids().NextChunk().value());
    for (ServerId server : *placed) placement->add_servers(server.value());
    placement->set_replicas(policy.replicas());
    placement->set_write_quorum(policy.write_quorum());
  }
  return Status::Ok();
}

}  // namespace cairn::master
