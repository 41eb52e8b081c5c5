#include "master/state/chunks/adoption.h"

#include <algorithm>
#include <vector>

#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/cuts.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/snapshots/past_restores.h"
#include "master/state/trash.h"

namespace cairn::master {
namespace {

constexpr std::string_view kAdoptionKey = "restore/adopt";       // -> inodes_below:8
constexpr std::string_view kClosedSlotPrefix = "restore/slot/";  // inodes_below:8 inode:8 index:8
constexpr size_t kClosedSlotsPerSlice = 1000;

// nullopt: the file adopts nothing.
std::optional<std::string> ClosedSlotKey(const MetaReader& reader, InodeId inode, uint64_t index) {
  const auto open = reader.Get(Family::kMeta, kAdoptionKey);
  if (!open || inode.value() >= keys::NumberAt(*open, 0)) return std::nullopt;
  return keys::Key(kClosedSlotPrefix, std::string_view(*open), inode, index);
}

proto::ChunkRecord AdoptedRecord(const proto::AdoptChunkCmd& op) {
  proto::ChunkRecord record;
  record.set_inode(op.lineage().inode());
  record.set_index(op.lineage().index());
  record.set_state(proto::CHUNK_SEALED);
  record.set_replicas(op.replicas());
  record.set_write_quorum(op.write_quorum());
  record.set_epoch(op.stamp().epoch());
  record.set_length(op.length());
  *record.mutable_members() = op.members();
  *record.mutable_carriers() = op.carriers();
  *record.mutable_sealed() = op.stamp();
  *record.mutable_lineage() = op.lineage();
  return record;
}

}  // namespace

void BeginAdoption(MetaTxn* txn, uint64_t inodes_below) {
  txn->Put(Family::kMeta, kAdoptionKey, keys::Key(inodes_below));
}

bool AdoptionIsOpen(const MetaReader& reader) { return reader.Get(Family::kMeta, kAdoptionKey).has_value(); }

uint64_t AdoptionId(const MetaReader& reader) {
  const auto open = reader.Get(Family::kMeta, kAdoptionKey);
  return open ? keys::NumberAt(*open, 0) : 0;
}

uint64_t FixEndOfAdoption(MetaTxn* txn, InodeId inode, const SlotTest& has_fork) {
  const auto key = ClosedSlotKey(*txn, inode, UINT64_MAX);  // no file has this slot
  const proto::SnapshotRestores restores = PastRestores(*txn);
  if (!key || restores.restores().empty()) return UINT64_MAX;
  if (const auto fixed = txn->Get(Family::kMeta, *key)) return keys::NumberAt(*fixed, 0);
  const uint64_t end = EndOfFollowedForks(*txn, restores, inode, AdoptionId(*txn), has_fork);
  txn->Put(Family::kMeta, *key, keys::Key(end));
  return end;
}

void EndAdoption(MetaTxn* txn) {
  BeginAdoption(txn, 0);
  std::vector<std::string> rows;
  for (auto it = txn->Scan(Family::kMeta, kClosedSlotPrefix, keys::After(kClosedSlotPrefix));
       it->Valid() && rows.size() < kClosedSlotsPerSlice; it->Next())
    rows.emplace_back(it->key());
  for (const std::string& row : rows) txn->Delete(Family::kMeta, row);
  if (rows.size() < kClosedSlotsPerSlice) txn->Delete(Family::kMeta, kAdoptionKey);
}

void CloseSlotToAdoption(MetaTxn* txn, InodeId inode, uint64_t index) {
  if (const auto key = ClosedSlotKey(*txn, inode, index)) txn->Put(Family::kMeta, *key, "");
}

bool SlotMayAdopt(const MetaReader& reader, ChunkId fork, InodeId inode, uint64_t index) {
  const auto closed = ClosedSlotKey(reader, inode, index);
  if (!closed || reader.Get(Family::kMeta, *closed) || LoadChunk(reader, fork)) return false;
  const auto file = InodeRecordOf(reader, inode);
  if (!file || !IsRegular(*file) || file->chunk_bytes() == 0 || file->receiving() || IsCutOff(*file, index))
    return false;
  if (const auto present = ChunkAtIndex(reader, inode, index)) return *present < fork;
  return index <= file->size() / file->chunk_bytes();  // or it would stand behind zeros that were data
}

Status ApplyAdoptChunk(Context& c, const proto::AdoptChunkCmd& op) {
  const ChunkId chunk(op.chunk());
  const InodeId inode(op.lineage().inode());
  const uint64_t index = op.lineage().index();
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord file, LoadInode(c.txn(), inode));
  if (!SlotMayAdopt(c.txn(), chunk, inode, index) || op.length() > file.chunk_bytes())
    return {StatusCode::kFailedPrecondition, "chunk " + ToString(chunk) + " does not fit its file any more"};
  const ChunkId old = ChunkAtIndex(c.txn(), inode, index).value_or(ChunkId{});
  if (const auto replaced = LoadChunk(c.txn(), old); replaced && !IsFrozen(c.txn(), *replaced)) {
    // Not deleted: without a record, what is left of it goes into quarantine.
    DropChunk(c, old, *replaced);
    file.set_allocated_bytes(file.allocated_bytes() - AllocatedBytes(*replaced));
  }
  const ChunkId family(op.lineage().family());
  if (const auto first = LoadChunk(c.txn(), family); first && first->lineage().family() == 0) {
    proto::ChunkRecord enrolled = *first;
    enrolled.mutable_lineage()->set_family(family.value());
    UpdateChunk(c, family, &*first, enrolled);
  }
  UpdateChunk(c, chunk, nullptr, AdoptedRecord(op));
  c.ChangeCounters(0, +1, 0, 0);
  file.set_allocated_bytes(file.allocated_bytes() +
                           static_cast<uint64_t>(ReplaceSlot(c, inode, index, chunk)));
  c.txn().Delete(
      Family::kMeta,
      ClosedSlotKey(c.txn(), inode, index).value());  // a server that is away may have a later fork
  if (op.length() != 0) file.set_size(std::max(file.size(), index * file.chunk_bytes() + op.length()));
  SaveInode(&c.txn(), inode, file);
  if (file.nlink() == 0) CountTrashAnew(c, inode, file);
  MarkModified(c, inode);
  EndVanishedLeaseIfResolved(c, inode);
  c.effects().chunks_configured.push_back(chunk);
  return Status::Ok();
}

}  // namespace cairn::master
