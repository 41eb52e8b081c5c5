// The one configuration procedure as the log sees it, and what else changes a chunk without its writer.
#include <algorithm>
#include <set>
#include <string>

#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/power_cuts.h"
#include "master/state/chunks/rollbacks.h"
#include "master/state/chunks/spanning_appends.h"
#include "master/state/ops/ops.h"
#include "master/state/pending_shrinks.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

Result<proto::ChunkRecord> LoadLiveChunk(Context& c, ChunkId chunk) {
  std::optional<proto::ChunkRecord> record = LoadChunk(c.txn(), chunk);
  if (!record) return Status(StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " does not exist");
  if (record->state() == proto::CHUNK_DELETING)
    return Status(StatusCode::kDeleted, "chunk " + ToString(chunk) + " is being deleted");
  return *std::move(record);
}

Status Refuse(ChunkId chunk, const std::string& why) {
  return {StatusCode::kFailedPrecondition, "chunk " + ToString(chunk) + ": " + why};
}

Status CheckMembers(ChunkId chunk, const proto::ActivateConfigurationCmd& op) {
  const std::set<uint32_t> members(op.members().begin(), op.members().end());
  if (members.empty() || members.contains(0) || members.size() != static_cast<size_t>(op.members_size()) ||
      members.size() > kMaxReplicas) {
    return Refuse(chunk, "a replica set has 1 to " + std::to_string(kMaxReplicas) +
                             " different servers");
  }
  if (op.write_quorum() == 0 || op.write_quorum() > members.size()) {
    return Refuse(chunk, "a write quorum of " + std::to_string(op.write_quorum()) + " does not fit " +
                             std::to_string(members.size()) + " replicas");
  }
  const std::set<uint32_t> carriers(op.carriers().begin(), op.carriers().end());
  for (const uint32_t server : carriers) {
    if (!members.contains(server))
      return Refuse(chunk, "cs" + std::to_string(server) + " is up to date, but is not in the replica set");
  }
  if (carriers.size() < op.write_quorum()) {
    return {StatusCode::kNoQuorum, "chunk " + ToString(chunk) + ": activation needs " +
                                       std::to_string(op.write_quorum()) + " replicas with the epoch's first version, " +
                                       std::to_string(carriers.size()) + " have it"};
  }
  return Status::Ok();
}

// Nothing acknowledged may get lost: the base is not below what was made durable or sealed.
Status CheckFloors(ChunkId chunk, const proto::ChunkRecord& record,
                   const proto::ActivateConfigurationCmd& op) {
  if (record.has_loss()) return Status::Ok();
  const Stamp base = FromProto(op.base());
  if (base < FromProto(record.durable())) {
    return {StatusCode::kDamaged, "chunk " + ToString(chunk) + ": recovery at " + ToString(base) +
                                      " would lose what is durable at " +
                                      ToString(FromProto(record.durable()))};
  }
  if (base < FromProto(record.sealed()) && !op.below_seal()) {
    return {StatusCode::kDamaged, "chunk " + ToString(chunk) + ": recovery at " + ToString(base) +
                                      " would lose what is sealed at " +
                                      ToString(FromProto(record.sealed()))};
  }
  return Status::Ok();
}

void ClearPending(proto::ChunkRecord* record) {
  record->clear_pending_epoch();
  record->clear_pending_reason();
}

void ClearWriter(proto::ChunkRecord* record) {
  record->clear_writer_lease();
  record->clear_writer_session();
  record->clear_lost_power();
}

// Leaves the mtime, which the writer may have set on purpose.
void NoteNewContent(Context& c, InodeId inode) {
  Result<proto::InodeRecord> file = LoadInode(c.txn(), inode);
  if (!file.ok()) return;
  file->clear_content_tag();
  file->set_written_seconds(c.now().seconds());
  SaveInode(&c.txn(), inode, *file);
}

void GrowFile(Context& c, InodeId inode, const proto::ChunkRecord& record, uint64_t length) {
  Result<proto::InodeRecord> file = LoadInode(c.txn(), inode);
  if (!file.ok() || length == 0) return;
  const uint64_t size = SizeProvenBy(c.txn(), inode, file->chunk_bytes(), record.index() * file->chunk_bytes() + length);
  if (size <= file->size()) return;
  file->set_size(size);
  c.MarkWritten(&*file);
  c.Touch(&*file);
  SaveInode(&c.txn(), inode, *file);
  c.effects().inodes.push_back(inode);
}

// Only a writer knows how far it had got, so its sync makes the comparison (client/write/unsynced_writes.h).
void RecordRecovery(ChunkId chunk, Stamp stamp, proto::ChunkRecord* record) {
  constexpr int kMaxRecoveries = 4;
  auto& recoveries = *record->mutable_recoveries();
  if (recoveries.size() >= kMaxRecoveries) recoveries.erase(recoveries.begin());
  proto::ChunkRecovery* recovery = recoveries.Add();
  recovery->set_chunk(chunk.value());
  *recovery->mutable_stamp() = ToProto(stamp);
}

// The last mutation that the writer's committed mtime accounts for; 0 if it has not said.
uint64_t TimedSeq(Context& c, ChunkId chunk, const proto::ChunkRecord& record) {
  const auto lease = Load<proto::WriteLeaseRecord>(c.txn(), Family::kWriteLeases, keys::Inode(InodeId(record.inode())));
  if (!lease) return 0;
  const auto timed = std::ranges::find(lease->timed_chunks(), chunk.value(), &proto::TimedChunk::chunk);
  return timed == lease->timed_chunks().end() ? 0 : timed->seq();
}

void ActivateNeverBegun(Context& c, ChunkId chunk, const proto::ChunkRecord& before) {
  if (before.sealed().epoch() == 0) {
    DropChunk(c, chunk, before);
    return;
  }
  proto::ChunkRecord record = before;
  record.set_state(proto::CHUNK_SEALED);
  record.clear_detail();
  ClearPending(&record);
  ClearWriter(&record);
  UpdateChunk(c, chunk, &before, record);
  c.effects().chunks_sealed.push_back(chunk);
}

}  // namespace

void SealRecovered(Context& c, ChunkId chunk, const proto::ChunkRecord& before,
          const proto::ActivateConfigurationCmd& op, proto::ChunkRecord* record) {
  record->set_state(proto::CHUNK_SEALED);
  *record->mutable_sealed() = ToProto({Epoch(op.epoch()), op.base().seq()});
  *record->mutable_carriers() = op.carriers();
  record->set_length(op.length());
  const uint64_t length_in_file = LengthInFile(before, op.base().seq(), op.length());
  SettleShrinks(record);
  if (op.base().seq() < before.sealed().seq()) record->set_went_back(true);
  // A durable stamp above the base (its loss was accepted) would refuse every later recovery.
  if (FromProto(record->durable()) > FromProto(record->sealed()))
    *record->mutable_durable() = record->sealed();
  ClearWriter(record);
  // What was recorded of its holes holds as long as nothing was written beyond the seal.
  // A frozen chunk has no writer, so another epoch alone is only the trace of an interrupted repair.
  const bool same_bytes = FromProto(op.base()) == FromProto(before.sealed()) ||
                          (op.base().seq() == before.sealed().seq() && IsFrozen(c.txn(), before));
  if (!same_bytes || before.length() != record->length()) record->clear_allocated_bytes();
  if (op.has_allocated_bytes() && !record->has_allocated_bytes() && !(same_bytes && IsFrozen(c.txn(), before)))
    record->set_allocated_bytes(op.allocated_bytes());
  UpdateChunk(c, chunk, &before, *record);
  // The recorded mtime covers what was sealed, synced or timed, and may have been set on purpose since.
  const bool unreported =
      op.vanished_writer() && op.base().seq() != std::max({before.sealed().seq(), before.durable().seq(), TimedSeq(c, chunk, before)});
  for (const InodeId file : LiveFilesOfChunk(c.txn(), *record)) {
    ChangeAllocation(c, file, before, *record);
    if (op.base().seq() != before.sealed().seq() || before.has_loss()) NoteNewContent(c, file);
    if (op.vanished_writer()) GrowFile(c, file, *record, length_in_file);
    if (unreported || op.base().seq() < before.sealed().seq()) MarkModified(c, file);
  }
  c.effects().chunks_sealed.push_back(chunk);
}

Status ApplyBeginReconfiguration(Context& c, const proto::BeginReconfigurationCmd& op) {
  const ChunkId chunk(op.chunk());
  CAIRN_ASSIGN_OR_RETURN(const proto::ChunkRecord before, LoadLiveChunk(c, chunk));
  if (before.has_stripe()) return Refuse(chunk, "is erasure-coded");
  if (op.epoch() <= std::max(before.epoch(), before.pending_epoch())) {
    return {StatusCode::kFenced, "chunk " + ToString(chunk) + " needs an epoch above " +
                                     std::to_string(std::max(before.epoch(), before.pending_epoch()))};
  }
  proto::ChunkRecord record = before;
  record.set_pending_epoch(op.epoch());
  record.set_pending_reason(op.reason());
  UpdateChunk(c, chunk, &before, record);
  return Status::Ok();
}

Status ApplyActivateConfiguration(Context& c, const proto::ActivateConfigurationCmd& op) {
  const ChunkId chunk(op.chunk());
  CAIRN_ASSIGN_OR_RETURN(const proto::ChunkRecord before, LoadLiveChunk(c, chunk));
  const InodeId inode(before.inode());
  if (op.epoch() == 0 || op.epoch() != before.pending_epoch()) {
    if (op.epoch() == before.epoch() && before.pending_epoch() == 0) return Status::Ok();  // a repeat
    return {StatusCode::kFenced, "chunk " + ToString(chunk) + ": epoch " + std::to_string(op.epoch()) +
                                     " is not the one being configured (" +
                                     std::to_string(before.pending_epoch()) + ")"};
  }
  if (op.never_begun()) {
    ActivateNeverBegun(c, chunk, before);
    EndVanishedLeaseIfResolved(c, inode);
    return Status::Ok();
  }
  CAIRN_RETURN_IF_ERROR(CheckMembers(chunk, op));
  CAIRN_RETURN_IF_ERROR(CheckFloors(chunk, before, op));
  const Result<proto::InodeRecord> file = LoadInode(c.txn(), inode);
  if (!file.ok() && !before.shared()) return file.status();
  if (!before.shared() && op.length() > file->chunk_bytes()) return Refuse(chunk, "is longer than chunks of this file can be");
  if (!op.sealed() && before.writer_lease() == 0) return Refuse(chunk, "has no writer who could go on");
  proto::ChunkRecord record = before;
  record.set_epoch(op.epoch());
  *record.mutable_members() = op.members();
  record.set_write_quorum(op.write_quorum());
  *record.mutable_base() = op.base();
  const bool unchanged = op.sealed() && !before.has_loss() && before.state() == proto::CHUNK_SEALED &&
                         FromProto(op.base()) == FromProto(before.sealed()) && op.length() == before.length();
  record.set_unchanged_in_epoch(unchanged ? op.epoch() : 0);
  record.clear_detail();
  record.clear_loss();
  ClearPending(&record);
  CAIRN_ASSIGN_OR_RETURN(const proto::Policy policy, PolicyOfChunk(c.txn(), before));
  // N grows only with the members, so that repair can tell a copy that a raised policy adds from one that is missing.
  const uint32_t reached = std::max(before.replicas(), static_cast<uint32_t>(op.members_size()));
  record.set_replicas(std::max(std::min(policy.replicas(), reached), op.write_quorum()));
  if (op.base().seq() < before.sealed().seq() || (op.sealed() && before.writer_lease() != 0))
    RecordRecovery(chunk, {Epoch(op.epoch()), op.base().seq()}, &record);
  const bool quorum_forgot = QuorumLostPower(c.txn(), before, {op.forgetful().data(), static_cast<size_t>(op.forgetful_size())});
  if (op.sealed()) {
    SealRecovered(c, chunk, before, op, &record);
    NoteRecovered(c, before, record, quorum_forgot);
  } else {
    record.set_state(proto::CHUNK_OPEN);
    if (quorum_forgot) record.set_lost_power(true);
    UpdateChunk(c, chunk, &before, record);
  }
  c.effects().chunks_configured.push_back(chunk);
  c.effects().inodes.push_back(inode);
  EndVanishedLeaseIfResolved(c, inode);
  return Status::Ok();
}

Status ApplyReportCarriers(Context& c, const proto::ReportCarriersCmd& op) {
  const ChunkId chunk(op.chunk());
  CAIRN_ASSIGN_OR_RETURN(const proto::ChunkRecord before, LoadLiveChunk(c, chunk));
  if (before.writer_lease() != 0 || FromProto(op.stamp()) != FromProto(before.sealed())) {
    return Refuse(chunk, "is not sealed at " + ToString(FromProto(op.stamp())));
  }
  proto::ChunkRecord record = before;
  record.clear_carriers();
  for (const uint32_t server : op.carriers()) {
    if (!std::ranges::contains(before.members(), server))
      return Refuse(chunk, "cs" + std::to_string(server) + " is not in the replica set");
    if (!std::ranges::contains(record.carriers(), server)) record.add_carriers(server);
  }
  // Enough members hold the data again: what it waited for.
  if (record.state() == proto::CHUNK_DAMAGED &&
      static_cast<uint32_t>(record.carriers_size()) >= record.write_quorum()) {
    record.set_state(proto::CHUNK_SEALED);
    record.clear_detail();
    c.effects().chunks_sealed.push_back(chunk);
  }
  UpdateChunk(c, chunk, &before, record);
  c.effects().chunks_configured.push_back(chunk);
  c.effects().inodes.push_back(InodeId(before.inode()));
  return Status::Ok();
}

Status ApplyMarkDamaged(Context& c, const proto::MarkDamagedCmd& op) {
  const ChunkId chunk(op.chunk());
  CAIRN_ASSIGN_OR_RETURN(const proto::ChunkRecord before, LoadLiveChunk(c, chunk));
  proto::ChunkRecord record = before;
  record.set_state(proto::CHUNK_DAMAGED);
  record.set_detail(op.detail());
  ClearPending(&record);
  UpdateChunk(c, chunk, &before, record);
  c.effects().chunks_damaged.push_back(chunk);
  c.effects().inodes.push_back(InodeId(before.inode()));
  return Status::Ok();
}

Status ApplyDecideSeal(Context& c, const proto::DecideSealCmd& op) {
  const ChunkId chunk(op.chunk());
  CAIRN_ASSIGN_OR_RETURN(const proto::ChunkRecord before, LoadLiveChunk(c, chunk));
  if (before.state() != proto::CHUNK_SEALED) return Refuse(chunk, "is not sealed");
  proto::ChunkRecord record = before;
  record.set_decided_below(std::max(before.decided_below(), op.below()));
  UpdateChunk(c, chunk, &before, record);
  return Status::Ok();
}

Status ApplyAcceptLoss(Context& c, const proto::AcceptLossCmd& op) {
  const ChunkId chunk(op.chunk());
  CAIRN_ASSIGN_OR_RETURN(const proto::ChunkRecord before, LoadLiveChunk(c, chunk));
  if (op.reason().empty()) return {StatusCode::kInvalidArgument, "accepting a loss needs a reason"};
  proto::ChunkRecord record = before;
  proto::LossAccepted* loss = record.mutable_loss();
  *loss->mutable_when() = c.now();
  loss->set_reason(op.reason());
  loss->set_operator_(op.operator_());
  UpdateChunk(c, chunk, &before, record);
  c.effects().chunks_configured.push_back(chunk);
  return Status::Ok();
}

Status ApplyChunkErased(Context& c, const proto::ChunkErasedCmd& op) {
  const ChunkId chunk(op.chunk());
  const std::optional<proto::ChunkRecord> before = LoadChunk(c.txn(), chunk);
  if (!before) return Status::Ok();  // erased everywhere already
  if (before->state() != proto::CHUNK_DELETING) return Refuse(chunk, "is not being deleted");
  proto::ChunkRecord record = *before;
  record.clear_members();
  for (const uint32_t server : before->members()) {
    if (server != op.server()) record.add_members(server);
  }
  if (record.members_size() == 0) {
    DropChunk(c, chunk, *before);
  } else {
    UpdateChunk(c, chunk, &*before, record);
  }
  return Status::Ok();
}

}  // namespace cairn::master
