#include "master/chunks/reconfigure_op.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/chunks/altered_chunks.h"
#include "master/chunks/chunk_evidence.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/next_members.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/recovery/restore_report.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"
#include "master/servers/commander.h"
#include "master/servers/hung_servers.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_sender.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/lost_disks.h"
#include "master/state/pending_shrinks.h"
#include "master/state/queries.h"
#include "master/state/state_machine.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kReconfigureRetryNanos = kNanosPerSecond;
constexpr uint32_t kMaxAttempts = 10;

using replication::Reconfiguration;
using replication::ReconfigurePurpose;

std::string Names(const std::vector<ServerId>& servers) {
  std::string text;
  for (ServerId server : servers) text += (text.empty() ? "" : " ") + ToString(server);
  return text;
}

}  // namespace

ReconfigureOp::ReconfigureOp(Reconfigurations& owner, const Reconfigurations::Deps& deps, ReconfigureRequest request, ReconfigureDone done)
    : owner_(owner), deps_(deps), request_(std::move(request)), started_ns_(deps_.time.now()) {
  if (done) done_.push_back(std::move(done));
}

void ReconfigureOp::OnServerUp(ServerId server) {
  if (procedure_ == nullptr) return;
  // What a member has answered is not asked again in one attempt, and it may have come back with the disk that was missed.
  if (procedure_->damaged() && std::ranges::contains(procedure_->input().old.members, server)) {
    procedure_.reset();
  } else {
    procedure_->OnMemberBack(server);
  }
  deps_.scheduler.Wake(id);
}

bool ReconfigureOp::YieldsToDelete() {
  if (procedure_ == nullptr) return true;
  if (!length_without_room() && !source_is_corrupt() && !Undecided()) return false;
  procedure_.reset();
  deps_.scheduler.Wake(id);
  return true;
}

void ReconfigureOp::DeclareLossAccepted(std::vector<ServerId> members, std::vector<ServerId> outside) {
  request_.accept_loss = true;
  given_up_.reset();
  request_.outside = std::move(outside);
  if (!members.empty()) request_.members = std::move(members);
  if (activated_) return;
  procedure_.reset();  // starts again under a fresh epoch, with the operator's word
  deps_.scheduler.Wake(id);
}

void ReconfigureOp::AskToo(ServerId server) {
  if (procedure_ == nullptr || activated_ || request_.purpose == ReconfigurePurpose::kLiveWriter) return;
  const auto phase = procedure_->phase();
  if (phase != Reconfiguration::Phase::kFencing && phase != Reconfiguration::Phase::kNeverWritten) return;
  const std::vector<ServerId>& asked = procedure_->input().outside;
  if (std::find(asked.begin(), asked.end(), server) != asked.end()) return;
  procedure_.reset();  // starts again, and asks it
  deps_.scheduler.Wake(id);
}

bool ReconfigureOp::MustWaitForOthers(const proto::ChunkRecord& record, bool also_down) {
  const bool knows = request_.purpose == ReconfigurePurpose::kLiveWriter || request_.accept_loss;
  others_ = knows ? "" : deps_.forgotten.NotAsked(record, also_down);
  if (!others_.empty()) ArmRetry();
  return !others_.empty();
}

bool ReconfigureOp::Undecided() const {
  return procedure_ != nullptr && procedure_->phase() == Reconfiguration::Phase::kFencing && all_asked_;
}

replication::Copies ReconfigureOp::Survivors() const {
  return Undecided() && request_.give_up_ns == 0 ? procedure_->BestCopies() : replication::Copies{};
}

// Asks for other servers in place of those of `members` that are down or failed. False if W are left, or if there are no others.
bool ReconfigureOp::ReplaceUnusable(const proto::ChunkRecord& record, std::vector<ServerId> members,
                                    const std::vector<ServerId>& failed) {
  std::erase_if(members, [&](ServerId server) { return !deps_.servers.IsUp(server) || std::ranges::contains(failed, server); });
  if (members.size() >= deps_.chooser.NextWriteQuorum(record) || !deps_.repair.settled()) return false;
  members = deps_.chooser.MembersAround(record, std::move(members), failed);
  if (members.empty()) return false;
  request_.members = std::move(members);
  request_.write_quorum = 0;
  return true;
}

// A move is simply given up, and a live writer asks for other members itself.
bool ReconfigureOp::ReplaceFailed() {
  if (request_.purpose == ReconfigurePurpose::kMove || request_.purpose == ReconfigurePurpose::kLiveWriter) return false;
  if (procedure_->phase() != Reconfiguration::Phase::kInstalling || source_is_corrupt()) return false;
  // The next attempt has to find the same base.
  if (!std::ranges::all_of(procedure_->Holders(), [this](ServerId server) { return deps_.servers.IsUp(server); }) &&
      (procedure_->input().accept_loss || !procedure_->input().outside.empty()) && !procedure_->input().seal_is_last) {
    return false;
  }
  const auto record = ChunkRecordOf(deps_.meta, request_.chunk);
  return record && ReplaceUnusable(*record, procedure_->input().members, procedure_->Failed());
}

// An attempt on a readable chunk that cannot reach W would move the last copies to a stamp that no reader asks for.
bool ReconfigureOp::MustWaitForServers(const proto::ChunkRecord& record) {
  if (request_.purpose != ReconfigurePurpose::kRepair || !deps_.forgotten.SealIsLast(request_.chunk, record)) return false;
  const std::vector<ServerId> members = request_.members.empty() ? ConfigurationOf(record).members : request_.members;
  const auto up = static_cast<uint32_t>(std::ranges::count_if(members, [this](ServerId server) { return deps_.servers.IsUp(server); }));
  if (up == 0 || up >= record.write_quorum()) return false;
  const uint32_t needed = deps_.chooser.NextWriteQuorum(record);
  if (up >= needed || ReplaceUnusable(record, members, {})) return false;
  others_ = std::to_string(up) + " of the " + std::to_string(needed) + " servers required are up, and no other server can take a copy";
  ArmRetry();
  return true;
}

void ReconfigureOp::AddEvidence(const proto::ChunkRecord& record, replication::ReconfigureInput* input) {
  const ChunkEvidence& evidence = deps_.evidence;
  if (input->open) {
    if (deps_.forgotten.KnowsLastEpoch(request_.chunk, record)) input->dropped = evidence.Dropped(request_.chunk, input->old.epoch);
    input->lowest_base = request_.disks_full && deps_.options.rules.Hold(ServiceRule::kFullDisksRecover);
    return;
  }
  // A member whose disk has left answers as after a power cut. But the seal is not gone: the server that has the disk now may only be down.
  const auto disk_left = [&](ServerId member) { return DiskLeftSince(deps_.meta, member, input->sealed.epoch); };
  if (std::ranges::any_of(input->old.members, disk_left) && deps_.options.rules.Hold(ServiceRule::kMovedSealIsAwaited))
    input->durable = std::max(input->durable, input->sealed);
  if (deps_.forgotten.SealIsLast(request_.chunk, record)) last_seal_ = input->sealed;
  input->seal_is_last = last_seal_ != Stamp{} && last_seal_ == input->sealed && input->outside.empty();
  if (!input->seal_is_last) return;
  for (const auto& [server, stamp] : evidence.Spares(request_.chunk)) {
    if (HasSealedBytes(stamp, input->sealed) && deps_.servers.IsUp(server)) input->outside.push_back(server);
  }
}

// The attempt came to a halt because members are full. True: it starts again, for a base that needs less room.
bool ReconfigureOp::RestartsForRoom(const proto::ChunkRecord& record) {
  if (sync_error_ != StatusCode::kNoSpace || procedure_->outstanding()) return false;
  if (std::exchange(request_.disks_full, true) || !procedure_->input().open) {
    length_without_room_ = LengthInFile(record, procedure_->base().seq, procedure_->length());
    deps_.scheduler.WakeInode(InodeId(record.inode()));
    return false;
  }
  procedure_.reset();
  deps_.scheduler.Wake(id);
  return true;
}

bool ReconfigureOp::OnlyHungOnesAreLeft() const {
  const std::vector<ServerId> carriers = procedure_->Carriers();
  return std::ranges::all_of(procedure_->input().members, [&](ServerId server) {
    return std::ranges::contains(carriers, server) || !deps_.servers.IsUp(server) || IsHung(deps_.servers, deps_.commander, server);
  });
}

std::string ReconfigureOp::WaitReason() const {
  std::string reason = "chunk " + ToString(request_.chunk) + ": " + request_.reason;
  if (!others_.empty()) return reason + ": " + others_;
  if (activated_) return reason + ", waits for the master's disk";
  if (procedure_ != nullptr) {
    const std::string waits = procedure_->WaitReason();
    if (!waits.empty()) reason += ": " + waits;
  }
  return reason;
}

bool ReconfigureOp::Begin() {
  auto record = ChunkRecordOf(deps_.meta, request_.chunk);
  CAIRN_CHECK(record.has_value());
  // A writer was faster than the repair that saw the chunk sealed. Its epoch must not end under it: what it
  // has not written yet would be lost. From here on no writer can open the chunk, because the record names
  // the epoch under way.
  const bool ends_sealed_by_plan =
      request_.purpose == ReconfigurePurpose::kRepair || request_.purpose == ReconfigurePurpose::kMove;
  if (ends_sealed_by_plan && record->writer_lease() != 0 && !request_.accept_loss) {
    Finish(Status(StatusCode::kBusy, "a writer has chunk " + ToString(request_.chunk) + " open"));
    return false;
  }
  if (request_.purpose == ReconfigurePurpose::kLiveWriter && record->writer_lease() == 0) {
    // It sealed the chunk meanwhile; what an attempt left half done is for repair to bring to an end.
    Finish(Status(StatusCode::kLeaseLost, "chunk " + ToString(request_.chunk) + " has no writer any more"));
    return false;
  }
  ++attempts_;
  all_asked_ = false;
  read_only_.clear();
  sync_error_ = StatusCode::kOk;
  replication::ReconfigureInput input;
  input.chunk = request_.chunk;
  input.old = ConfigurationOf(*record);
  input.sealed = FromProto(record->sealed());
  input.open = record->state() == proto::CHUNK_OPEN || record->writer_lease() != 0;
  input.durable = FromProto(record->durable());
  input.epoch = deps_.ids.NextEpoch();
  input.write_quorum = request_.write_quorum != 0 ? request_.write_quorum : deps_.chooser.NextWriteQuorum(*record);
  input.outside = request_.outside;
  std::vector<ServerId> members = request_.members;
  if (request_.purpose != ReconfigurePurpose::kLiveWriter) {
    for (ServerId server : deps_.forgotten.Outside(request_.chunk, *record)) {
      if (std::find(input.outside.begin(), input.outside.end(), server) == input.outside.end()) input.outside.push_back(server);
    }
    std::erase_if(input.outside, [this](ServerId server) { return IsRemoved(deps_.servers, server); });
    input.outside_is_complete = !input.outside.empty() && deps_.forgotten.OutsideIsComplete(request_.chunk);
    if (members.empty() && !input.outside.empty()) members = deps_.forgotten.NextMembers(request_.chunk, *record);
  }
  // Members that were asked for may be too few by now: the policy can change between two attempts.
  input.members = members.size() < input.write_quorum ? deps_.chooser.MembersAgain(*record) : members;
  input.min_carriers = std::max(request_.min_carriers, input.write_quorum);
  input.purpose = request_.purpose;
  input.accept_loss = request_.accept_loss || record->has_loss();
  input.decided_below = Epoch(record->decided_below());
  // Removed servers were declared lost. So is, by the operator who accepts the loss now, whoever cannot be
  // asked now (not what an earlier word on record would mean after a restart, when nobody is up yet).
  const auto is_up = [this](ServerId server) { return deps_.servers.IsUp(server); };
  const bool somebody_up = std::any_of(input.old.members.begin(), input.old.members.end(), is_up) ||
                           std::any_of(input.outside.begin(), input.outside.end(), is_up);
  const bool others_go_on = deps_.repair.settled() && std::any_of(input.members.begin(), input.members.end(), is_up);
  if (request_.accept_loss && !given_up_ && (somebody_up || others_go_on)) {
    given_up_ = input.old.members;
    std::erase_if(*given_up_, is_up);
  }
  for (ServerId member : input.old.members) {
    if (IsRemoved(deps_.servers, member) || (given_up_ && std::ranges::contains(*given_up_, member) && !is_up(member))) input.lost.push_back(member);
  }
  AddEvidence(*record, &input);

  proto::LogCommand command;
  auto* begin = command.mutable_begin_reconfiguration();
  begin->set_chunk(request_.chunk.value());
  begin->set_epoch(input.epoch.value());
  begin->set_reason(request_.reason);
  command.set_new_epoch(input.epoch.value());
  const ApplyResult result = deps_.pipeline.Apply(command);
  if (!result.ok()) {
    Finish(FromProto(result.reply.status()));
    return false;
  }
  deps_.history.Add(
      request_.chunk, deps_.time.wall(),
      "changing the replica set in epoch " + ToString(input.epoch) + " for " + Names(input.members) + ": " + request_.reason);
  concerned_.insert(input.old.members.begin(), input.old.members.end());
  concerned_.insert(input.outside.begin(), input.outside.end());
  procedure_ = std::make_unique<Reconfiguration>(std::move(input));
  if (request_.wait_for_all_until_ns > deps_.time.now())
    deps_.scheduler.WakeAt(request_.wait_for_all_until_ns, id);
  return true;
}

Progress ReconfigureOp::Step() {
  if (activated_) {
    const bool waits = deps_.options.rules.Hold(ServiceRule::kActivationDurable);
    if (deps_.pipeline.durable_index() < final_index_ && waits) return Progress::kWaiting;
    decided_ = true;
    if (!dropped_ && procedure_->phase() == Reconfiguration::Phase::kActivating) {
      procedure_->OnActivated();
      TellWriter();
      auto done = std::move(done_);
      done_.clear();
      for (auto& call : done) call(Status::Ok());
    }
    if (dropped_) return Finish(Status::Ok());
    for (auto& action : procedure_->TakeActions()) Perform(action);
    // What failed after the activation is left to repair.
    if (procedure_->finished() || !procedure_->outstanding() || OnlyHungOnesAreLeft()) return Finish(Status::Ok());
    return Progress::kWaiting;
  }

  auto record = ChunkRecordOf(deps_.meta, request_.chunk);
  if (!record || record->state() == proto::CHUNK_DELETING || record->has_stripe()) return Finish(Status::Ok());
  if (const auto doubt = deps_.forgotten.AboutForm(request_.chunk)) {
    procedure_.reset();
    others_ = doubt->reason;
    if (request_.give_up_ns != 0) return Finish(Status(StatusCode::kNoQuorum, WaitReason()));
    ArmRetry();
    return Progress::kWaiting;
  }
  if (procedure_ == nullptr) {
    if (deps_.deletes.Concerns(request_.chunk)) {
      deps_.scheduler.WakeAt(deps_.time.now() + kBusyNanos, id);
      return Progress::kWaiting;
    }
    if (record->detail() == kOverwrittenDetail && !record->has_loss() && IsFrozen(deps_.meta, *record)) {
      others_ = kOverwrittenDetail;
      if (request_.give_up_ns != 0) return Finish(Status(StatusCode::kDamaged, WaitReason()));
      ArmRetry();
      return Progress::kWaiting;
    }
    if (MustWaitForOthers(*record, false) || MustWaitForServers(*record)) {
      if (request_.give_up_ns == 0 || deps_.time.now() < request_.give_up_ns) return Progress::kWaiting;
      return Finish(Status(StatusCode::kNoQuorum, WaitReason()));
    }
    if (!Begin()) return Progress::kFinished;
  }
  // Perform may answer at once (a server that is down), which gives new actions; a refused activation ends
  // the attempt.
  for (int round = 0; round < 64; ++round) {
    auto actions = procedure_->TakeActions();
    if (actions.empty() && WaitedForAll()) {
      procedure_->RequireQuorumOnly();
      actions = procedure_->TakeActions();
    }
    if (!activated_ && WouldOverwriteFrozen(deps_.meta, *record, *procedure_)) {
      HoldOverwrittenChunk(deps_.pipeline, request_.chunk, *record);
      return Finish(Status(StatusCode::kDamaged, std::string(kOverwrittenDetail)));
    }
    if (actions.empty()) break;
    for (auto& action : actions) {
      Perform(action);
      if (procedure_ == nullptr) return Progress::kWaiting;
    }
  }
  switch (procedure_->phase()) {
    case Reconfiguration::Phase::kNeverWritten: {
      // What the file has there would be zeros from now on, and the last copies would belong to no file.
      if (MustWaitForOthers(*record, true)) return Progress::kWaiting;
      proto::LogCommand command;
      auto* activate = command.mutable_activate_configuration();
      activate->set_chunk(request_.chunk.value());
      activate->set_epoch(procedure_->input().epoch.value());
      activate->set_never_begun(true);
      activate->set_sealed(true);
      const ApplyResult result = deps_.pipeline.Apply(command);
      if (!result.ok()) return Finish(FromProto(result.reply.status()));
      deps_.history.Add(request_.chunk, deps_.time.wall(), "never begun: nothing was written under its last lease");
      activated_ = dropped_ = true;
      final_index_ = deps_.pipeline.log_index();
      deps_.pipeline.WhenDurable(final_index_, deps_.scheduler.Waker(id));
      return Progress::kWaiting;
    }
    case Reconfiguration::Phase::kFailed: {
      const Status failure = procedure_->failure();
      deps_.ids.Pass(procedure_->highest_promise());
      if (attempts_ >= kMaxAttempts || failure.code() == StatusCode::kLeaseLost) return Finish(failure);
      // The servers outside were to go on, but the base is elsewhere, and no copy takes them back to an older epoch.
      const replication::ReconfigureInput& input = procedure_->input();
      const std::vector<ServerId> holders = procedure_->Holders();
      if (failure.code() == StatusCode::kUnavailable && request_.members.empty() && !input.outside.empty() && !holders.empty() &&
          std::ranges::find_first_of(holders, input.members) == holders.end())
        request_.members = deps_.chooser.MembersAround(*record, holders);
      procedure_.reset();
      deps_.scheduler.WakeAt(deps_.time.now() + kBusyNanos, id);
      return Progress::kWaiting;
    }
    default:
      break;
  }
  if (activated_ || RestartsForRoom(*record)) return Progress::kWaiting;
  if (!procedure_->outstanding() && !std::exchange(all_asked_, true) && Undecided()) deps_.repair.look(request_.chunk);
  if (procedure_->damaged() && !procedure_->outstanding() && !reported_damaged_) {
    reported_damaged_ = true;
    LogChunkDamaged(deps_.pipeline, request_.chunk, procedure_->WaitReason());
    CAIRN_LOG(Warning, "{}", WaitReason());
  }
  if (request_.give_up_ns != 0 && deps_.time.now() >= request_.give_up_ns &&
      procedure_->phase() != Reconfiguration::Phase::kActivating) {
    return Finish(Status(StatusCode::kNoQuorum, WaitReason()));
  }
  ArmRetry();
  return Progress::kWaiting;
}

// All who have its base are down, an administrator removed a server that it waits for or lowered the write quorum, or there is a server now to
// take the place of a removed one.
bool ReconfigureOp::Outdated() const {
  const replication::ReconfigureInput& input = procedure_->input();
  // Not where no record and no quorum bound the next choice from below: it would give up what those servers have.
  if (procedure_->phase() == Reconfiguration::Phase::kInstalling && !input.accept_loss && (input.outside.empty() || input.seal_is_last)) {
    const std::vector<ServerId> holders = procedure_->Holders();
    if (std::none_of(holders.begin(), holders.end(), [this](ServerId server) { return deps_.servers.IsUp(server); })) return true;
  }
  const auto removed = [this](ServerId server) { return IsRemoved(deps_.servers, server); };
  const auto gone = std::count_if(input.old.members.begin(), input.old.members.end(), removed);
  if (gone > static_cast<std::ptrdiff_t>(input.lost.size())) return true;
  const auto record = ChunkRecordOf(deps_.meta, request_.chunk);
  if (!record) return false;
  if (input.accept_loss && source_is_corrupt() && attempts_ < kMaxAttempts) return true;  // the source knows of its bad blocks only now
  // With that knowledge, an intact copy at a lower stamp may do as the base.
  const bool awaited_forever = request_.purpose != ReconfigurePurpose::kMove && request_.purpose != ReconfigurePurpose::kLiveWriter;
  if (awaited_forever && source_is_corrupt() && corrupt_.empty() && input.outside.empty() && attempts_ < kMaxAttempts) return true;
  if (Undecided() && !input.accept_loss) {  // more may be known by now
    if (!input.seal_is_last && !input.outside.empty()) {
      if (!input.outside_is_complete && deps_.forgotten.OutsideIsComplete(request_.chunk)) return true;
      if (std::ranges::any_of(input.outside, removed)) return true;
    }
    if (!input.seal_is_last && input.outside.empty() && deps_.forgotten.SealIsLast(request_.chunk, *record)) return true;
    const auto unasked = [&](const auto& spare) {
      return HasSealedBytes(spare.second, input.sealed) && deps_.servers.IsUp(spare.first) && !std::ranges::contains(input.outside, spare.first);
    };
    if (input.seal_is_last && std::ranges::any_of(deps_.evidence.Spares(request_.chunk), unasked)) return true;
  }
  if (request_.write_quorum == 0 && deps_.chooser.NextWriteQuorum(*record) < input.write_quorum) return true;
  if (!request_.members.empty() || std::none_of(input.members.begin(), input.members.end(), removed)) return false;
  return deps_.chooser.MembersAgain(*record) != input.members;
}

// The writer waits meanwhile: one member that is slow, or that failed again, is not worth that.
bool ReconfigureOp::WaitedForAll() const {
  if (request_.wait_for_all_until_ns == 0 || procedure_->phase() != Reconfiguration::Phase::kInstalling) return false;
  return deps_.time.now() >= request_.wait_for_all_until_ns || !procedure_->outstanding();
}

void ReconfigureOp::ArmRetry() {
  if (retry_armed_) return;
  retry_armed_ = true;
  int64_t when = deps_.time.now() + kReconfigureRetryNanos;
  if (request_.give_up_ns != 0)
    when = std::min(when, std::max(request_.give_up_ns, deps_.time.now() + kNanosPerMilli));
  deps_.timers.At(when, [&deps = deps_, me = id] {
    auto* op = deps.scheduler.FindOperation<ReconfigureOp>(me);
    if (op == nullptr) return;
    op->retry_armed_ = false;
    if (op->procedure_ != nullptr && !op->activated_) {
      if (op->ReplaceFailed() || op->Outdated()) {
        op->procedure_.reset();  // starts again
      } else {
        op->procedure_->Retry();
      }
    }
    deps.scheduler.Wake(me);
  });
}

void ReconfigureOp::Command(ServerId server, proto::ChunkCommand command, int64_t timeout_ms,
                            std::function<void(Reconfiguration&, const CommandOutcome&)> answer) {
  command.set_chunk(request_.chunk.value());
  if (!deps_.servers.IsUp(server)) {
    CommandOutcome outcome;
    outcome.status = Status(StatusCode::kUnavailable, deps_.servers.DownReason(server, deps_.time.now()));
    answer(*procedure_, outcome);
    return;
  }
  deps_.commander.Send(
      server, std::move(command), deps_.time.now() + timeout_ms * kNanosPerMilli,
      [&deps = deps_, me = id, attempt = attempts_, answer = std::move(answer)](const CommandOutcome& outcome) {
        auto* op = deps.scheduler.FindOperation<ReconfigureOp>(me);
        if (op == nullptr || op->procedure_ == nullptr || op->attempts_ != attempt) return;
        answer(*op->procedure_, outcome);
        deps.scheduler.Wake(me);
      });
}

void ReconfigureOp::Perform(replication::ReconfigureAction action) {
  const int64_t timeout_ms = deps_.options.command_timeout_ms;
  if (const auto* fence = std::get_if<replication::FenceMember>(&action)) {
    proto::ChunkCommand command;
    command.mutable_fence()->set_epoch(fence->epoch.value());
    // The restore of an older backup may have set the replicas aside. An open chunk would then pass for never written.
    const auto record = ChunkRecordOf(deps_.meta, request_.chunk);
    command.mutable_fence()->set_unquarantine(procedure_->input().open && record && RestoreReport::IsFromBackup(deps_.meta, *record));
    Command(fence->server, std::move(command), timeout_ms,
            [this, server = fence->server](Reconfiguration&, const CommandOutcome& outcome) { OnFenced(server, outcome); });
  } else if (const auto* begin = std::get_if<replication::BeginMember>(&action)) {
    concerned_.insert(begin->server);
    proto::ChunkCommand command;
    command.mutable_begin()->set_epoch(begin->epoch.value());
    *command.mutable_begin()->mutable_base() = ToProto(begin->base);
    command.mutable_begin()->set_durable(true);
    command.mutable_begin()->set_as_it_is(begin->as_it_is);
    Command(begin->server, std::move(command), timeout_ms,
            [this, server = begin->server](Reconfiguration& procedure, const CommandOutcome& outcome) {
              if (outcome.info.corrupt) corrupt_.insert(server);
              if (outcome.allocated_bytes) allocated_ = {outcome.info.accepted, *outcome.allocated_bytes};
              procedure.OnBeginReply(server, outcome.status, outcome.info);
            });
  } else if (const auto* sync = std::get_if<replication::SyncMember>(&action)) {
    concerned_.insert(sync->server);
    proto::ChunkCommand command;
    auto* order = command.mutable_sync();
    order->set_epoch(sync->epoch.value());
    *order->mutable_base() = ToProto(sync->base);
    order->set_length(sync->length);
    if (const auto record = ChunkRecordOf(deps_.meta, request_.chunk); record && record->has_lineage()) *order->mutable_lineage() = record->lineage();
    const bool awaited = procedure_->input().open && !activated_;  // nobody can use the file meanwhile
    order->set_rate_bytes_per_s(awaited ? 0 : deps_.options.repair_bytes_per_second);
    for (ServerId source : sync->sources) {
      if (const ServerInfo* info = deps_.servers.Find(source))
        *order->add_sources() = deps_.servers.Address(*info);
    }
    Command(sync->server, std::move(command), deps_.options.sync_timeout_ms,
            [this, server = sync->server](Reconfiguration& procedure, const CommandOutcome& outcome) {
              deps_.repair.count_transfer(request_.chunk, server, outcome);
              if (outcome.answered && !outcome.status.ok()) sync_error_ = outcome.status.code();
              procedure.OnSyncReply(server, outcome.status, outcome.info);
            });
  } else if (const auto* activate = std::get_if<replication::Activate>(&action)) {
    OnActivate(*activate);
  } else if (const auto* carrier = std::get_if<replication::AddCarrier>(&action)) {
    deps_.audit.add_carrier(request_.chunk, carrier->stamp, carrier->server);
  }
}

// A read-only disk records no promise. In its place stands the epoch floor that the disk gets before it takes a write again, which is
// certain once its failure is durably in the roster.
void ReconfigureOp::OnFenced(ServerId server, const CommandOutcome& outcome) {
  const replication::ReplicaInfo& has = outcome.info;
  const Epoch old = procedure_->input().old.epoch;
  const bool may_have_had = has.accepted == Stamp{} && has.amnesic && (!has.floor || *has.floor > old);
  // A new disk raises the floor too, and takes nothing away.
  if (has.read_only || (may_have_had && (deps_.servers.Find(server)->lost_disk() || DiskLeftSince(deps_.meta, server, old))))
    forgetful_.insert(server);
  if (!outcome.info.read_only || outcome.info.corrupt) {
    read_only_.erase(server);
    procedure_->OnFenceReply(server, outcome.status, outcome.info);
    return HearReadOnlyMembers();
  }
  const auto failed = [](const proto::DiskRecord& disk) { return disk.failed() && !disk.missing(); };
  const bool recorded = std::ranges::any_of(deps_.servers.Find(server)->roster, failed);
  auto resume = [&deps = deps_, me = id, attempt = attempts_, server, recorded, info = outcome.info] {
    auto* op = deps.scheduler.FindOperation<ReconfigureOp>(me);
    if (op == nullptr || op->procedure_ == nullptr || op->attempts_ != attempt) return;
    deps.scheduler.Wake(me);
    if (!recorded) return op->Perform(replication::FenceMember{server, op->procedure_->input().epoch});
    op->read_only_[server] = info;
    op->procedure_->OnFenceReply(server, {StatusCode::kUnavailable, "its disk is read-only"}, info);
    op->HearReadOnlyMembers();
  };
  if (recorded) return deps_.pipeline.WhenDurable(deps_.pipeline.log_index(), std::move(resume));
  deps_.timers.At(deps_.time.now() + deps_.options.heartbeat_ms * kNanosPerMilli / 4, std::move(resume));
}

// Only when the others cannot decide: a base that such a disk alone has may prove unreadable.
void ReconfigureOp::HearReadOnlyMembers() {
  if (procedure_->phase() != Reconfiguration::Phase::kFencing || procedure_->outstanding()) return;
  for (auto& [server, info] : std::exchange(read_only_, {})) {
    info.amnesic = deps_.options.rules.Hold(ServiceRule::kReadOnlyIsAmnesic);
    info.floor.reset();
    procedure_->OnFenceReply(server, Status::Ok(), info);
  }
}

void ReconfigureOp::OnActivate(const replication::Activate& activate) {
  auto record = ChunkRecordOf(deps_.meta, request_.chunk);
  CAIRN_CHECK(record.has_value());
  proto::LogCommand command;
  auto* order = command.mutable_activate_configuration();
  order->set_chunk(request_.chunk.value());
  order->set_epoch(activate.config.epoch.value());
  for (ServerId member : activate.config.members) order->add_members(member.value());
  order->set_write_quorum(activate.config.write_quorum);
  *order->mutable_base() = ToProto(activate.config.base);
  order->set_length(activate.length);
  for (ServerId carrier : activate.carriers) order->add_carriers(carrier.value());
  for (ServerId member : forgetful_) order->add_forgetful(member.value());
  order->set_sealed(activate.sealed);
  if (allocated_.first == activate.stamp) order->set_allocated_bytes(allocated_.second);
  // Replicas newer than a sealed record have had a writer that the record knows nothing of (a loss of power
  // took its lease away): its bytes count as much as those of any writer that vanished. Otherwise they would
  // stay beyond the end of the file and come to light when somebody else makes it longer.
  const bool was_sealed = record->state() == proto::CHUNK_SEALED || record->detail() == kOverwrittenDetail;
  const bool forgotten_writer =
      (was_sealed || !procedure_->input().outside.empty()) && activate.config.base > FromProto(record->sealed());
  order->set_vanished_writer((request_.purpose == ReconfigurePurpose::kVanishedWriter || forgotten_writer) &&
                             deps_.options.rules.Hold(ServiceRule::kSizeFollowsBytes));
  order->set_below_seal(activate.config.base < FromProto(record->sealed()));
  const ApplyResult result = deps_.pipeline.Apply(command);
  if (!result.ok()) {
    // The record changed under the procedure (a delete was committed): nothing to activate any more.
    CAIRN_LOG(Warning, "activation of chunk {} refused: {}", ToString(request_.chunk),
              result.reply.status().message());
    procedure_.reset();
    deps_.scheduler.Wake(id);
    return;
  }
  deps_.history.Add(request_.chunk, deps_.time.wall(),
                    "epoch " + ToString(activate.config.epoch) + " with replicas on " + Names(activate.config.members) +
                        " is active at version " + ToString(activate.stamp) + ", up to date on " + Names(activate.carriers));
  const InodeId inode(record->inode());
  if (activate.config.base.seq < record->sealed().seq() && !procedure_->input().accept_loss) {
    deps_.events.Add(Severity::kWarning, "chunk.rolled-back",
                     PathOfChunk(deps_.meta, *record) + ": the last changes of chunk " + ToString(request_.chunk) +
                         " are gone: its servers lost power before they had synced them. Check the file, and write them again",
                     {.chunk = request_.chunk, .inode = inode});
  }
  // Mounts may have cached the bytes that were just given up.
  const bool other_bytes = !procedure_->input().open && activate.config.base.seq != record->sealed().seq();
  const bool altered = procedure_->input().accept_loss || (other_bytes && IsFrozen(deps_.meta, *record));
  if (altered || activate.config.base.seq < record->sealed().seq()) deps_.broker.RecallFilesOf(request_.chunk, *record);
  if (altered) RenewGuidsOfSnapshots(deps_.pipeline, deps_.events, request_.chunk, *record, activate.config.epoch);
  // Whoever holds the base in the new epoch is current, whatever its writer said of it before. A seal tells the same of others.
  if (request_.purpose == ReconfigurePurpose::kLiveWriter) {
    for (ServerId carrier : activate.carriers) deps_.audit.clear(request_.chunk, carrier);
  }
  activated_ = true;
  final_index_ = deps_.pipeline.log_index();
  owner_.OnActivated(inode, final_index_, id);
  if (!deps_.options.rules.Hold(ServiceRule::kActivationDurable)) deps_.scheduler.Wake(id);
}

// The writer need not have asked for the change, and need not wait for a refusal to hear of it.
void ReconfigureOp::TellWriter() {
  const auto record = ChunkRecordOf(deps_.meta, request_.chunk);
  if (!record || record->writer_lease() == 0 || record->state() != proto::CHUNK_OPEN) return;
  proto::MasterMessage message;
  proto::Reconfigured* notice = message.mutable_notice()->mutable_reconfigured();
  notice->set_inode(record->inode());
  *notice->mutable_layout() = LayoutOf(request_.chunk, *record);
  deps_.to_sessions.Send(SessionId(record->writer_session()), std::move(message));
}

Progress ReconfigureOp::Finish(const Status& status) {
  owner_.OnFinished(request_.chunk, id);
  auto done = std::move(done_);
  done_.clear();
  for (auto& call : done) call(status);
  // Whoever was left out, or got a copy for a configuration that came to nothing, says what it has.
  concerned_.insert(request_.members.begin(), request_.members.end());
  for (ServerId server : concerned_) {
    if (dropped_) {
      deps_.audit.look_for_bytes(request_.chunk, server);
    } else if (corrupt_.contains(server)) {
      deps_.audit.query(request_.chunk, server);  // the new seal made it count as whole
    } else {
      deps_.audit.look_for_surplus(request_.chunk, server);
    }
  }
  deps_.repair.look(request_.chunk);
  return Progress::kFinished;
}

}  // namespace cairn::master
