#include "master/requests/chunk_forks.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "common/log.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/next_members.h"
#include "master/chunks/reconfigurations.h"
#include "master/cold/warmer.h"
#include "master/gc/erasure.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/session_sender.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_families.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxForks = 16'384;
constexpr int64_t kForkWatchNanos = 250 * kNanosPerMilli;
// A failure is the answer for this long, so that retries do not keep the disks busy.
constexpr int64_t kForkPauseNanos = 500 * kNanosPerMilli;
// The least wait for the copies beyond the quorum. A missing one has to be repaired over the network.
constexpr int64_t kForkGraceNanos = 250 * kNanosPerMilli;

proto::Lineage LineageOfFork(const MetaReader& meta, const proto::ForkChunkCmd& fork,
                             const proto::ChunkRecord& source) {
  proto::Lineage lineage;
  lineage.set_inode(fork.inode());
  lineage.set_index(source.index());
  lineage.set_seq(source.sealed().seq());
  const uint64_t family = source.lineage().family();
  if (source.length() > kSmallChunkBytes &&
      ChunksOfFamily(meta, family).size() < replication::kMaxFamilyChunks)
    lineage.set_family(family != 0 ? family : fork.source());
  return lineage;
}

}  // namespace

struct ChunkForks::Fork {
  proto::ForkChunkCmd command;
  uint64_t index = 0;
  SessionId writer;
  std::set<OperationId> waiters;
  int write_quorum = 0;
  int full_disks = 0;
  std::vector<ServerId> without_room;    // also in earlier attempts
  std::map<ServerId, uint64_t> copying;  // with Commander::ForkAdvances as last seen
  std::string problems;
  int64_t began_ns = 0;
  int64_t advanced_ns = 0;
  bool finished = false;
  Status failure;

  void NoteProblem(const std::string& problem) { problems += (problems.empty() ? "" : "; ") + problem; }
  Status Refusal(size_t copies) const {
    const bool full = full_disks > 0 && command.carriers_size() + full_disks >= write_quorum;
    return {full ? StatusCode::kNoSpace : StatusCode::kNoQuorum,
            fmt::format("chunk {} is shared with a snapshot or clone and must be copied first, which {} of "
                        "the {} required servers can do ({}); {}",
                        ToString(ChunkId(command.source())), copies, write_quorum, problems,
                        full ? "remove files or snapshots, or add disks" : "see `cairn status`")};
  }
};

Status ChunkForks::Await(InodeId inode, uint64_t index, const Operation& request) {
  const std::optional<WriteLease> lease = WriteLeaseOf(deps_.pipeline.reader(), inode);
  if (!lease || lease->vanished || lease->session != request.session)
    return {StatusCode::kLeaseLost, "inode " + ToString(inode) + " changes under its write lease only"};
  const ChunkId chunk = ChunkAtIndex(deps_.pipeline.reader(), inode, index).value_or(ChunkId{});
  if (const auto record = ChunkRecordOf(deps_.pipeline.reader(), chunk); record && record->has_stripe())
    return deps_.warmer.Await(chunk, request);
  auto found = forks_.find({inode, index});
  if (found == forks_.end() || found->second->command.lease() != lease->lease.value()) {
    if (found != forks_.end()) Finish(ForkPtr(found->second));
    if (forks_.size() >= kMaxForks)
      return {StatusCode::kNoQuorum, "too many shared chunks are being copied; try again"};
    const auto fork = std::make_shared<Fork>();
    fork->command.set_inode(inode.value());
    fork->command.set_lease(lease->lease.value());
    fork->index = index;
    fork->writer = request.session;
    CAIRN_RETURN_IF_ERROR(Start(fork));
    found = forks_.insert_or_assign({inode, index}, fork).first;
    ArmWatch();
  }
  found->second->waiters.insert(request.id);
  return found->second->failure;
}

Status ChunkForks::Start(const ForkPtr& fork) {
  const MetaReader& meta = deps_.pipeline.reader();
  const ChunkId source = ChunkAtIndex(meta, InodeId(fork->command.inode()), fork->index).value_or(ChunkId{});
  const auto record = ChunkRecordOf(meta, source);
  if (!record) return {StatusCode::kDamaged, LostRecordDetail(source)};
  if (record->state() == proto::CHUNK_DAMAGED)
    return {StatusCode::kDamaged,
            "chunk " + ToString(source) + " is waiting for replicas: " + record->detail()};
  if (record->pending_epoch() != 0)
    return {StatusCode::kNoQuorum, "chunk " + ToString(source) + " is being reconfigured"};
  fork->command.set_source(source.value());
  fork->write_quorum = static_cast<int>(record->write_quorum());
  for (const uint32_t member : record->members()) {
    const ServerId server(member);
    if (!deps_.servers.IsUp(server)) {
      fork->NoteProblem(deps_.servers.DownReason(server, deps_.time.now()));
    } else if (!std::ranges::contains(record->carriers(), member) ||
               deps_.audit.Find(source, server) != nullptr) {
      fork->NoteProblem("the replica on " + ToString(server) + " awaits repair");
    } else {
      fork->copying[server] = deps_.commander.ForkAdvances(server);
    }
  }
  if (fork->copying.size() < record->write_quorum()) {
    deps_.repair.RepairForWriter(source, *record);
    return fork->Refusal(fork->copying.size());
  }
  *fork->command.mutable_stamp() = record->sealed();
  fork->command.set_copy(deps_.ids.NextChunk().value());
  fork->command.set_epoch(deps_.ids.NextEpoch().value());
  if (HasSharing(meta)) *fork->command.mutable_lineage() = LineageOfFork(meta, fork->command, *record);
  CAIRN_RETURN_IF_ERROR(Log(*fork));
  deps_.erasure.Hold(ChunkId(fork->command.copy()));

  proto::ChunkCommand order;
  order.set_chunk(fork->command.copy());
  order.mutable_fork()->set_source(source.value());
  *order.mutable_fork()->mutable_stamp() = record->sealed();
  order.mutable_fork()->set_epoch(fork->command.epoch());
  order.mutable_fork()->set_length(record->length());
  if (fork->command.has_lineage()) *order.mutable_fork()->mutable_lineage() = fork->command.lineage();
  const auto holders = fork->copying;
  proto::ChunkCommand fetch = order;
  for (const auto& [holder, advances] : holders)
    *fetch.mutable_fork()->add_holders() = deps_.servers.Address(*deps_.servers.Find(holder));
  if (!fork->command.members().empty()) fork->copying.clear();
  for (const uint32_t member : fork->command.members())
    fork->copying[ServerId(member)] = deps_.commander.ForkAdvances(ServerId(member));
  fork->began_ns = fork->advanced_ns = deps_.time.now();
  const int64_t deadline_ns = deps_.time.now() + deps_.options.sync_timeout_ms * kNanosPerMilli;
  const auto policy = EffectivePolicy(meta, InodeId(fork->command.inode()));
  for (const auto& [server, advances] : fork->copying) {
    if (policy.ok())
      deps_.commander.TellClass(deps_.servers.Find(server), ChunkId(order.chunk()), policy->storage_class());
    deps_.commander.Send(server, holders.contains(server) ? order : fetch, deadline_ns,
                         std::bind_front(&ChunkForks::OnAnswer, this, fork, server));
  }
  return Status::Ok();
}

Status ChunkForks::Log(const Fork& fork) {
  proto::LogCommand command;
  *command.mutable_fork_chunk() = fork.command;
  return FromProto(deps_.pipeline.Apply(command).reply.status());
}

void ChunkForks::OnAnswer(const ForkPtr& fork, ServerId server, const CommandOutcome& outcome) {
  fork->copying.erase(server);
  const StatusCode code = outcome.status.code();
  if (outcome.answered && !outcome.status.ok() && code != StatusCode::kNoSpace)
    deps_.audit.OnTrouble(ChunkId(fork->command.source()), server, Epoch{}, outcome.status);
  if (fork->finished) {
    // A late copy becomes a carrier, or is erased.
    if (outcome.answered) deps_.audit.Query(ChunkId(fork->command.copy()), server);
    return;
  }
  if (outcome.status.ok()) {
    fork->command.add_carriers(server.value());
  } else {
    fork->NoteProblem(ToString(server) + ": " + outcome.status.message());
    if (code == StatusCode::kNoSpace) {
      ++fork->full_disks;
      fork->without_room.push_back(server);
    }
  }
  if (fork->copying.empty()) return Finish(fork);
  if (outcome.status.ok() && fork->command.carriers_size() == fork->write_quorum) {
    const int64_t grace_ns = std::max(kForkGraceNanos, deps_.time.now() - fork->began_ns);
    deps_.timers.At(deps_.time.now() + std::min(grace_ns, kNanosPerSecond), [this, fork] { Finish(fork); });
  }
}

void ChunkForks::Finish(const ForkPtr& fork) {
  if (std::exchange(fork->finished, true)) return;
  for (const auto& [server, advances] : fork->copying)
    fork->NoteProblem(ToString(server) + " does not answer");
  const int copies = fork->command.carriers_size();
  fork->failure = copies >= fork->write_quorum ? Log(*fork) : fork->Refusal(static_cast<size_t>(copies));
  const ChunkId copy(fork->command.copy());
  deps_.erasure.Release(copy);
  for (const OperationId waiter : fork->waiters) deps_.scheduler.Wake(waiter);
  if (!fork->failure.ok()) {
    deps_.erasure.Add(copy, deps_.pipeline.log_index());
    if (fork->failure.code() == StatusCode::kNoSpace && StartElsewhere(*fork)) return;
    deps_.timers.At(deps_.time.now() + kForkPauseNanos, [this, fork] { Forget(fork); });
    return;
  }
  deps_.history.Add(copy, deps_.time.wall(),
                    "copied on write from chunk " + ToString(ChunkId(fork->command.source())));
  if (deps_.options.rules.Hold(ServiceRule::kForkIsDurable))
    deps_.reconfigurations.HoldWriters(InodeId(fork->command.inode()), deps_.pipeline.log_index());
  Forget(fork);
}

bool ChunkForks::StartElsewhere(const Fork& failed) {
  const auto record = ChunkRecordOf(deps_.pipeline.reader(), ChunkId(failed.command.source()));
  if (!record || !failed.command.has_lineage()) return false;
  const auto fork = std::make_shared<Fork>(
      Fork{.index = failed.index, .writer = failed.writer, .without_room = failed.without_room});
  fork->command.set_inode(failed.command.inode());
  fork->command.set_lease(failed.command.lease());
  const std::vector<ServerId> with_room(failed.command.carriers().begin(), failed.command.carriers().end());
  for (const ServerId member : deps_.chooser.MembersAround(*record, with_room, failed.without_room))
    fork->command.add_members(member.value());
  if (fork->command.members_size() < failed.write_quorum || !Start(fork).ok()) return false;
  forks_.insert_or_assign({InodeId(fork->command.inode()), fork->index}, fork);
  return true;
}

void ChunkForks::Forget(const ForkPtr& fork) {
  const auto found = forks_.find({InodeId(fork->command.inode()), fork->index});
  if (found != forks_.end() && found->second == fork) forks_.erase(found);
}

void ChunkForks::ArmWatch() {
  if (forks_.empty() || std::exchange(watching_, true)) return;
  deps_.timers.At(deps_.time.now() + kForkWatchNanos, [this] { Watch(); });
}

void ChunkForks::Watch() {
  std::set<SessionId> advancing;
  std::vector<ForkPtr> stuck;
  for (const auto& [slot, fork] : forks_) {
    if (fork->finished) continue;
    // Progress with any fork counts, since this one may be queued behind it.
    for (auto& [server, seen] : fork->copying) {
      const uint64_t advances = deps_.commander.ForkAdvances(server);
      if (std::exchange(seen, advances) == advances) continue;
      fork->advanced_ns = deps_.time.now();
      advancing.insert(fork->writer);
    }
    if (deps_.time.now() - fork->advanced_ns >= deps_.options.command_timeout_ms * kNanosPerMilli)
      stuck.push_back(fork);
  }
  for (const ForkPtr& fork : stuck) Finish(fork);
  for (const SessionId writer : advancing) {
    proto::MasterMessage message;
    message.mutable_notice()->set_fork_advancing(true);
    deps_.to_sessions.Send(writer, std::move(message));
    deps_.broker.OnFlushAdvancing(writer);
  }
  watching_ = false;
  ArmWatch();
}

}  // namespace cairn::master
