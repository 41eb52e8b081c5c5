#include "master/state/chunk_ops.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/checksum.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/adoption.h"
#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/replica_sets.h"
#include "master/state/chunks/cuts.h"
#include "master/state/chunks/rollbacks.h"
#include "master/state/chunks/spanning_appends.h"
#include "master/state/pending_shrinks.h"
#include "master/state/queries.h"
#include "master/state/streams/staging.h"
#include "master/state/trash.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

using keys::ChunkList;

constexpr size_t kChunksNamedForRecovery = 256;  // the recovery of the file finds the others

bool IsOpen(const proto::ChunkRecord* record) { return record != nullptr && record->writer_lease() != 0; }

void SetListed(Context& c, ChunkList list, InodeId inode, ChunkId chunk, bool was, bool is) {
  if (was == is) return;
  const std::string key = keys::Listed(list, inode, chunk);
  if (is) {
    c.txn().Put(Family::kChunkLists, key, "");
  } else {
    c.txn().Delete(Family::kChunkLists, key);
  }
}

bool HasMember(const proto::ChunkRecord* record, uint32_t server) {
  if (record == nullptr) return false;
  const auto& members = record->members();
  return std::find(members.begin(), members.end(), server) != members.end();
}

void UpdateServers(Context& c, ChunkId chunk, const proto::ChunkRecord* before,
                   const proto::ChunkRecord* after) {
  // Visits the rows that only `record` has.
  const auto rows = [chunk](const proto::ChunkRecord* record, const proto::ChunkRecord* other, const auto& visit) {
    if (record == nullptr) return;
    for (const uint32_t member : record->members()) {
      const ServerId server(member);
      const ChunkId stored = StoredIdAt(chunk, *record, server);
      if (other == nullptr || !IsRecordedCopy(*other, server, stored)) visit(keys::ServerChunk(server, stored));
    }
  };
  rows(before, after, [&](const std::string& key) { c.txn().Delete(Family::kServerChunks, key); });
  rows(after, before, [&](const std::string& key) { c.txn().Put(Family::kServerChunks, key, ""); });
}

void UpdateLists(Context& c, ChunkId chunk, const proto::ChunkRecord* before,
                 const proto::ChunkRecord* after) {
  const InodeId inode(before != nullptr ? before->inode() : after->inode());
  const auto in_state = [](const proto::ChunkRecord* record, proto::ChunkState state) {
    return record != nullptr && record->state() == state;
  };
  const auto pending = [](const proto::ChunkRecord* record) {
    return record != nullptr && record->pending_epoch() != 0;
  };
  SetListed(c, ChunkList::kOpen, inode, chunk, IsOpen(before), IsOpen(after));
  SetListed(c, ChunkList::kReconfiguring, InodeId(0), chunk, pending(before), pending(after));
  SetListed(c, ChunkList::kDamaged, InodeId(0), chunk, in_state(before, proto::CHUNK_DAMAGED),
            in_state(after, proto::CHUNK_DAMAGED));
  SetListed(c, ChunkList::kDeleting, InodeId(0), chunk, in_state(before, proto::CHUNK_DELETING),
            in_state(after, proto::CHUNK_DELETING));
  UpdateServers(c, chunk, before, after);
  UpdateFamilyRow(&c.txn(), chunk, before, after);
}

Status AllocateChunk(Context& c, InodeId inode, uint64_t index, Epoch lease, SessionId session,
                     const proto::Policy& policy,
                     google::protobuf::RepeatedPtrField<proto::ChunkLayout>* layouts) {
  const proto::Placement* placement = c.NextPlacement();
  if (placement == nullptr) {
    if (c.preview()) {
      c.effects().placements_needed.push_back({inode, index});
      return Status::Ok();
    }
    return {StatusCode::kNoQuorum, "no servers were chosen for chunk " + std::to_string(index) +
                                       " of inode " + ToString(inode) + ": " +
                                       std::to_string(policy.write_quorum()) + " are needed"};
  }
  const auto& servers = placement->servers();
  const bool told = placement->write_quorum() != 0;
  const uint32_t replicas = told ? placement->replicas() : policy.replicas();
  const uint32_t write_quorum = told ? placement->write_quorum() : policy.write_quorum();
  if (static_cast<uint32_t>(servers.size()) < write_quorum) {
    return {StatusCode::kNoQuorum, "only " + std::to_string(servers.size()) + " of the " + std::to_string(replicas) +
                                       " servers wanted are available, and the write quorum is " +
                                       std::to_string(write_quorum) + ": start more chunkservers"};
  }
  const ChunkId chunk(placement->chunk());
  if (!chunk || LoadChunk(c.txn(), chunk)) {
    return {StatusCode::kFailedPrecondition, "chunk number " + ToString(chunk) + " is in use"};
  }
  proto::ChunkRecord record;
  record.set_inode(inode.value());
  record.set_index(index);
  record.set_state(proto::CHUNK_OPEN);
  record.set_replicas(replicas);
  record.set_write_quorum(write_quorum);
  // A fresh one, as for a chunk that is opened again: servers that lost power since the lease began refuse anything older.
  record.set_epoch(std::max(lease, c.NewEpoch()).value());
  for (const uint32_t server : servers) {
    if (server == 0 || HasMember(&record, server)) {
      return {StatusCode::kFailedPrecondition, "the placement of chunk " + ToString(chunk) + " is not valid"};
    }
    record.add_members(server);
  }
  record.set_writer_lease(lease.value());
  record.set_writer_session(session.value());
  UpdateChunk(c, chunk, nullptr, record);
  c.txn().Put(Family::kInodeChunks, keys::InodeChunk(inode, index), keys::Chunk(chunk));
  c.ChangeCounters(0, +1, 0, 0);
  c.effects().chunks_allocated.push_back(chunk);
  *layouts->Add() = LayoutOf(chunk, record);
  return Status::Ok();
}

Status OpenChunk(Context& c, InodeId inode, uint64_t index, ChunkId chunk, Epoch lease, SessionId session,
                 google::protobuf::RepeatedPtrField<proto::ChunkLayout>* layouts) {
  std::optional<proto::ChunkRecord> record = LoadChunk(c.txn(), chunk);
  if (!record || !BelongsTo(*record, inode, index))
    return {StatusCode::kDamaged, LostRecordDetail(chunk)};
  if (record->state() == proto::CHUNK_DAMAGED) {
    return {StatusCode::kDamaged, "chunk " + ToString(chunk) + " is waiting for replicas: " + record->detail()};
  }
  if (record->pending_epoch() != 0) {
    return {StatusCode::kBusy,
            "chunk " + ToString(chunk) + " is being reconfigured: " + record->pending_reason()};
  }
  if (IsOpen(&*record)) {
    if (record->writer_lease() != lease.value()) {
      return {StatusCode::kBusy,
              "chunk " + ToString(chunk) + " is open under lease " + std::to_string(record->writer_lease())};
    }
    *layouts->Add() = LayoutOf(chunk, *record);
    return Status::Ok();
  }
  if (IsFrozen(c.txn(), *record) || IsCoded(*record)) {
    const proto::AnnounceOp& announce = c.command().announce();
    if (c.command().has_announce() && !announce.ahead() && announce.first() == index) return NeedFork(c, inode, index);
    *layouts->Add() = LayoutOf(chunk, *record);
    return Status::Ok();
  }
  // A fresh one, also under a lease that is older. Replicas refuse the sealed epoch for good, and an epoch that was given out long ago is
  // not among those that a loss of power makes the master ask for (master/chunks/forgotten_writes.h).
  const Epoch taken(std::max(record->epoch(), record->sealed().epoch()));
  const Epoch epoch = std::max(lease, c.NewEpoch());
  if (epoch <= taken) {
    return {StatusCode::kFailedPrecondition,
            "opening chunk " + ToString(chunk) + " needs an epoch above " + ToString(taken)};
  }
  const proto::ChunkRecord before = *record;
  CloseSlotToAdoption(&c.txn(), inode, index);
  AdoptShrinks(&*record, lease);
  record->clear_went_back();
  record->set_state(proto::CHUNK_OPEN);
  record->set_epoch(epoch.value());
  *record->mutable_base() = record->sealed();
  record->set_writer_lease(lease.value());
  record->set_writer_session(session.value());
  UpdateChunk(c, chunk, &before, *record);
  c.effects().chunks_opened.push_back(chunk);
  *layouts->Add() = LayoutOf(chunk, *record);
  return Status::Ok();
}

}  // namespace

void UpdateChunk(Context& c, ChunkId chunk, const proto::ChunkRecord* before,
                 const proto::ChunkRecord& after) {
  if (before != nullptr && before->sealed().seq() != after.sealed().seq()) {
    proto::ChunkRecord changed = after;
    changed.set_changed_seconds(c.now().seconds());
    changed.set_aged(IsCoded(after));
    if (before->aged()) c.effects().chunks_configured.push_back(chunk);  // it leaves the cold storage class
    SaveChunk(&c.txn(), chunk, changed);
  } else {
    SaveChunk(&c.txn(), chunk, after);
  }
  UpdateLists(c, chunk, before, &after);
}

void DropChunk(Context& c, ChunkId chunk, const proto::ChunkRecord& record) {
  const bool deleting = record.state() == proto::CHUNK_DELETING;
  UpdateLists(c, chunk, &record, nullptr);
  CountChunkChange(&c.txn(), chunk, nullptr);
  c.txn().Delete(Family::kChunks, keys::Chunk(chunk));
  if (!deleting)
    c.txn().Delete(Family::kInodeChunks, keys::InodeChunk(InodeId(record.inode()), record.index()));
  c.ChangeCounters(0, deleting ? 0 : -1, deleting ? -1 : 0, 0);
  c.effects().chunks_dropped.push_back(chunk);
}

Status NeedFork(Context& c, InodeId inode, uint64_t index) {
  c.effects().fork_needed = {inode, index};
  if (c.preview()) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          "chunk " + std::to_string(index) + " of inode " + ToString(inode) + " is erasure-coded, or shared with a snapshot or clone"};
}

Status AnnounceChunks(Context& c, InodeId inode, const proto::InodeRecord& record, Epoch lease,
                      SessionId session, uint64_t first, uint32_t count,
                      google::protobuf::RepeatedPtrField<proto::ChunkLayout>* layouts) {
  if (count == 0) return Status::Ok();
  if (count > kMaxAnnounce) {
    return {StatusCode::kInvalidArgument,
            "at most " + std::to_string(kMaxAnnounce) + " chunks may be announced at once"};
  }
  if (record.chunk_bytes() == 0) return {StatusCode::kInvalidArgument, "only regular files have chunks"};
  const uint64_t last = first + count - 1;
  if (last < first || last > (kMaxFileBytes - 1) / record.chunk_bytes()) {
    return {StatusCode::kFileTooLarge, "a file has at most " + std::to_string(kMaxFileBytes) + " bytes"};
  }
  if (IsCutOff(record, last)) return {StatusCode::kBusy, "inode " + ToString(inode) + " is still being truncated"};
  CAIRN_ASSIGN_OR_RETURN(const proto::Policy policy, EffectivePolicy(c.txn(), inode));
  std::vector<ChunkAt> present;
  if (inode.value() != c.command().new_inode()) {  // the one that this command makes has none
    present = ChunksInRange(c.txn(), inode, first, count);
  }
  auto next = present.begin();
  for (uint64_t index = first; index <= last; ++index) {
    if (next != present.end() && next->index == index) {
      CAIRN_RETURN_IF_ERROR(OpenChunk(c, inode, index, next->chunk, lease, session, layouts));
      ++next;
    } else {
      CAIRN_RETURN_IF_ERROR(AllocateChunk(c, inode, index, lease, session, policy, layouts));
    }
  }
  return Status::Ok();
}

void DeleteChunk(Context& c, ChunkId chunk, const proto::ChunkRecord& before, bool deleted_by_quorum) {
  proto::ChunkRecord record = before;
  record.set_state(proto::CHUNK_DELETING);
  record.clear_shared();
  record.clear_shared_id();
  // Erasing names this epoch: above whatever the writer may still send under its lease.
  if (c.NewEpoch() > Epoch(record.epoch())) record.set_epoch(c.NewEpoch().value());
  record.clear_writer_lease();
  record.clear_writer_session();
  record.clear_pending_epoch();
  record.clear_pending_reason();
  ClearShrinks(&record);
  *record.mutable_deleting_since() = c.now();
  record.set_deleted_by_quorum(deleted_by_quorum);
  UpdateChunk(c, chunk, &before, record);
  const InodeId inode(before.inode());
  if (ChunkAtIndex(c.txn(), inode, before.index()) == chunk)
    c.txn().Delete(Family::kInodeChunks, keys::InodeChunk(inode, before.index()));
  c.effects().chunks_deleting.push_back(chunk);
}

uint64_t DeleteChunks(Context& c, InodeId inode, uint64_t first, bool deleted_by_quorum, size_t limit) {
  uint64_t allocated = 0;
  int64_t count = 0;
  for (const ChunkAt& at : ChunksOfInode(c.txn(), inode, first, limit)) {
    CloseSlotToAdoption(&c.txn(), inode, at.index);
    const std::optional<proto::ChunkRecord> record = LoadChunk(c.txn(), at.chunk);
    if (record && IsFrozen(c.txn(), *record)) {
      allocated += static_cast<uint64_t>(-ReplaceSlot(c, inode, at.index, ChunkId{}));
      continue;
    }
    c.txn().Delete(Family::kInodeChunks, keys::InodeChunk(inode, at.index));
    if (!record || !BelongsTo(*record, inode, at.index)) continue;  // fsck names it: the place went with the file, somebody else's chunk stays
    allocated += AllocatedBytes(*record);
    DeleteChunk(c, at.chunk, *record, deleted_by_quorum);
    ++count;
  }
  if (count > 0) c.ChangeCounters(0, -count, count, 0);
  return allocated;
}

void ChangeAllocation(Context& c, InodeId inode, const proto::ChunkRecord& before, const proto::ChunkRecord& after) {
  const uint64_t old_bytes = AllocatedBytes(before);
  const uint64_t new_bytes = AllocatedBytes(after);
  const bool emptied = new_bytes == 0 && after.sealed().seq() != before.sealed().seq() && HasSharing(c.txn());
  if (old_bytes == new_bytes && !emptied) return;
  Result<proto::InodeRecord> record = LoadInode(c.txn(), inode);
  if (!record.ok()) return;
  CAIRN_CHECK(record->allocated_bytes() >= old_bytes, "the space of a file fell below that of its chunks");
  record->set_allocated_bytes(record->allocated_bytes() - old_bytes + new_bytes);
  if (emptied) record->set_emptied_chunks(record->emptied_chunks() + 1);
  SaveInode(&c.txn(), inode, *record);
  if (record->nlink() > 0) return;
  CountTrashAnew(c, inode, *record);
  CountStagedBytes(&c.txn(), record->volume(), inode, static_cast<int64_t>(new_bytes - old_bytes));
}

void GrantWriteLease(Context& c, InodeId inode, SessionId session, Epoch lease) {
  proto::WriteLeaseRecord record;
  record.set_session(session.value());
  record.set_lease(lease.value());
  if (c.command().has_credentials()) record.set_uid(c.command().credentials().uid());
  Save(&c.txn(), Family::kWriteLeases, keys::Inode(inode), record);
  c.txn().Put(Family::kSessionRefs, keys::Ref(session, keys::SessionRef::kWriteLease, inode), "");
  c.effects().leases_granted.push_back({inode, session, lease});
}

void GrantDirectoryLease(Context& c, InodeId inode, const proto::InodeRecord& directory, SessionId session, Epoch lease) {
  GrantWriteLease(c, inode, session, lease);
  c.effects().leases_granted.back().directory_in = directory.volume();
}

void EndWriteLease(Context& c, InodeId inode) {
  const std::optional<WriteLease> lease = WriteLeaseOf(c.txn(), inode);
  if (!lease) return;
  c.txn().Delete(Family::kWriteLeases, keys::Inode(inode));
  c.txn().Delete(Family::kSessionRefs, keys::Ref(lease->session, keys::SessionRef::kWriteLease, inode));
  c.effects().leases_ended.push_back({inode, lease->session, lease->lease});
}

void NoteTimesFollow(Context& c, const proto::InodeCommit& commit) {
  constexpr int kMaxTimedChunks = 64;
  const InodeId inode(commit.inode());
  auto record = Load<proto::WriteLeaseRecord>(c.txn(), Family::kWriteLeases, keys::Inode(inode));
  const bool timed = !commit.timed_chunks().empty() && commit.timed_chunks_size() <= kMaxTimedChunks;
  if (!record || (record->times_follow() == commit.times_follow() && !timed && record->timed_chunks().empty())) return;
  record->set_times_follow(commit.times_follow());
  record->clear_timed_chunks();
  if (timed) *record->mutable_timed_chunks() = commit.timed_chunks();
  Save(&c.txn(), Family::kWriteLeases, keys::Inode(inode), *record);
}

void DropContentTag(Context& c, InodeId inode) {
  Result<proto::InodeRecord> file = LoadInode(c.txn(), inode);
  if (!file.ok() || file->content_tag().empty()) return;
  file->clear_content_tag();
  SaveInode(&c.txn(), inode, *file);
}

void MarkModified(Context& c, InodeId inode) {
  DropContentTag(c, inode);
  Result<proto::InodeRecord> file = LoadInode(c.txn(), inode);
  if (!file.ok()) return;
  c.MarkWritten(&*file);
  c.Touch(&*file);
  SaveInode(&c.txn(), inode, *file);
  c.effects().inodes.push_back(inode);
}

void ReleaseWriteLease(Context& c, InodeId inode) {
  const std::optional<WriteLease> lease = WriteLeaseOf(c.txn(), inode);
  if (!lease) return;
  // Its mount has not said that its queue is empty.
  if (auto directory = InodeRecordOf(c.txn(), inode); directory && IsDirectory(*directory)) {
    directory->clear_rollback();
    *directory->mutable_rollback()->mutable_when() = c.now();
    SaveInode(&c.txn(), inode, *directory);
    return EndWriteLease(c, inode);
  }
  proto::WriteLeaseRecord record = *Load<proto::WriteLeaseRecord>(c.txn(), Family::kWriteLeases, keys::Inode(inode));
  if (record.times_follow()) MarkModified(c, inode);
  const std::vector<ChunkId> open = OpenChunksOf(c.txn(), inode, kChunksNamedForRecovery);
  if (open.empty()) {
    if (!record.spanning_appends().empty()) RemoveIncompleteAppend(c, inode);
    EndWriteLease(c, inode);
    FinishRollback(c, inode);
    return;
  }
  record.clear_times_follow();
  record.set_vanished(true);
  Save(&c.txn(), Family::kWriteLeases, keys::Inode(inode), record);
  c.effects().chunks_to_recover.insert(c.effects().chunks_to_recover.end(), open.begin(), open.end());
}

void EndVanishedLeaseIfResolved(Context& c, InodeId inode) {
  const std::optional<WriteLease> lease = WriteLeaseOf(c.txn(), inode);
  if (!lease || !lease->vanished || !OpenChunksOf(c.txn(), inode, 1).empty()) return;
  RemoveIncompleteAppend(c, inode);
  EndWriteLease(c, inode);
  FinishRollback(c, inode);
}

}  // namespace cairn::master
