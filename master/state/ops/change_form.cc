// Switches between replicas and fragments in the log (docs/design/cold-data.md).

#include <set>

#include "master/state/chunk_ops.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/ops/ops.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

using proto::ChangeFormCmd;

Status CheckFormChange(const ChangeFormCmd& op, const proto::ChunkRecord& record) {
  const auto refuse = [&](const char* why) {
    return Status(StatusCode::kConflict, "chunk " + ToString(ChunkId(op.chunk())) + why);
  };
  const bool adopts = op.kind() == ChangeFormCmd::ADOPT_STRIPE || op.kind() == ChangeFormCmd::ADOPT_REPLICAS;
  if (record.state() == proto::CHUNK_DELETING || record.epoch() != op.epoch() ||
      FromProto(record.sealed()) != FromProto(op.sealed()) ||
      (!adopts && (record.state() != proto::CHUNK_SEALED || record.pending_epoch() != 0)))
    return refuse(" has changed meanwhile");
  if (op.kind() == ChangeFormCmd::AGE) return Status::Ok();
  if (op.kind() != ChangeFormCmd::ADOPT_STRIPE && IsCoded(record) == (op.kind() == ChangeFormCmd::COOL))
    return refuse(" has another form");
  std::set<uint32_t> servers;
  for (const uint32_t server : op.servers()) {
    if (server != 0 && !servers.insert(server).second) return refuse(" would have two copies on one server");
  }
  return servers.empty() ? refuse(" would have no server") : Status::Ok();
}

// A delete needs a majority of the fragments, and at least W.
void SetHolders(const ChangeFormCmd& op, const proto::Policy& policy, proto::ChunkRecord* record) {
  *record->mutable_holders() = op.servers();
  *record->mutable_carriers() = op.carriers();
  record->clear_members();
  for (const uint32_t server : op.servers()) {
    if (server != 0) record->add_members(server);
  }
  record->set_replicas(static_cast<uint32_t>(op.servers_size()));
  record->set_write_quorum(std::min<uint32_t>(std::max(record->replicas() / 2 + 1, policy.write_quorum()),
                                              record->members_size()));
}

void SetStripe(Context& c, const ChangeFormCmd& op, const proto::Policy& policy, proto::ChunkRecord* record) {
  SetHolders(op, policy, record);
  *record->mutable_stripe() = op.stripe();
  record->set_aged(true);
  if (record->has_lineage()) record->mutable_lineage()->clear_family();
  if (op.kind() == ChangeFormCmd::ADOPT_STRIPE) c.txn().Put(Family::kMeta, kColdUsedKey, "");
}

void SetReplicas(Context& c, const ChangeFormCmd& op, const proto::Policy& policy,
                 proto::ChunkRecord* record) {
  record->clear_stripe();
  record->clear_holders();
  record->clear_carriers();
  *record->mutable_members() = op.servers();
  record->set_replicas(policy.replicas());
  record->set_write_quorum(std::min<uint32_t>(policy.write_quorum(), op.servers_size()));
  record->set_aged(!op.for_writer() && policy.cold().after_seconds() != 0);
  if (op.for_writer()) record->set_changed_seconds(c.now().seconds());
}

// As after a move, the chunk has a new epoch and keeps its mutation count. An adopted stripe may hold later
// writes.
void SealInNewForm(Context& c, const ChangeFormCmd& op, const proto::ChunkRecord& before,
                   proto::ChunkRecord* record) {
  proto::ActivateConfigurationCmd seal;
  seal.set_epoch(op.stamp().epoch());
  seal.set_length(op.has_stripe() ? op.stripe().length() : before.length());
  *seal.mutable_carriers() = op.carriers();
  seal.mutable_base()->set_epoch(before.sealed().epoch());
  seal.mutable_base()->set_seq(op.stamp().seq());
  seal.set_vanished_writer(op.stamp().seq() != before.sealed().seq() || seal.length() != before.length());
  if (seal.vanished_writer()) seal.set_allocated_bytes(op.stripe().data_bytes());
  record->set_epoch(op.stamp().epoch());
  *record->mutable_base() = before.sealed();
  *record->mutable_durable() = op.stamp();
  record->clear_pending_epoch();
  record->clear_pending_reason();
  record->clear_detail();
  record->clear_loss();
  SealRecovered(c, ChunkId(op.chunk()), before, seal, record);
  EndVanishedLeaseIfResolved(c, InodeId(before.inode()));
}

}  // namespace

Status ApplyChangeForm(Context& c, const ChangeFormCmd& op) {
  const ChunkId chunk(op.chunk());
  const std::optional<proto::ChunkRecord> before = LoadChunk(c.txn(), chunk);
  if (!before) return {StatusCode::kConflict, "chunk " + ToString(chunk) + " was deleted"};
  if (FeatureLevel(c.txn()) < kColdFeatureLevel)
    return {StatusCode::kFailedPrecondition, "cold data needs `cairn feature-level raise`"};
  CAIRN_RETURN_IF_ERROR(CheckFormChange(op, *before));
  CAIRN_ASSIGN_OR_RETURN(const proto::Policy policy, PolicyOfChunk(c.txn(), *before));
  proto::ChunkRecord record = *before;
  switch (op.kind()) {
    case ChangeFormCmd::AGE:
      record.set_aged(policy.cold().after_seconds() != 0);
      break;
    case ChangeFormCmd::PLACE:
      SetHolders(op, policy, &record);
      break;
    case ChangeFormCmd::COOL:
    case ChangeFormCmd::ADOPT_STRIPE:
      SetStripe(c, op, policy, &record);
      break;
    case ChangeFormCmd::WARM:
    case ChangeFormCmd::ADOPT_REPLICAS:
      SetReplicas(c, op, policy, &record);
      break;
    default:
      return {StatusCode::kNotSupported, "an unknown change of a chunk's form"};
  }
  if (op.has_stamp()) {
    SealInNewForm(c, op, *before, &record);
  } else {
    UpdateChunk(c, chunk, &*before, record);
  }
  c.effects().chunks_configured.push_back(chunk);
  return Status::Ok();
}

}  // namespace cairn::master
