#include "master/state/streams/roll_forward.h"

#include <algorithm>
#include <map>

#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/cuts.h"
#include "master/state/chunks/rollback_list.h"
#include "master/state/chunks/rollbacks.h"
#include "master/state/namespace_ops.h"
#include "master/state/queries.h"
#include "master/state/snapshots/history.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/origins.h"
#include "master/state/tenants/metadata_allowance.h"
#include "master/state/transactions/queues.h"
#include "master/state/trash.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kSlotsSyncedAtOnce = 64;

// Clients keep cached pages while the generation is one they know, and a deleted inode's last one is lost.
void AdvanceGeneration(const Context& c, proto::InodeRecord* record) {
  const uint64_t micros = static_cast<uint64_t>(c.now().seconds()) * 1'000'000 + c.now().nanos() / 1000;
  record->set_generation(std::max(record->generation() + 1, micros));
}

void DetachName(Context& c, InodeId inode, InodeId parent, const std::string& name) {
  Result<Directory> directory = OpenDirectory(c.txn(), parent);
  const auto dentry = LoadDentry(c.txn(), parent, name);
  if (!directory.ok() || !dentry || dentry->inode() != inode.value()) return;  // damage is left to fsck
  RemoveEntry(c, &*directory, name, *dentry);
  AdvanceGeneration(c, &directory->record);
  SaveDirectory(c, *directory);
}

void AttachName(Context& c, InodeId inode, proto::FileType type, InodeId parent, const std::string& name) {
  Result<Directory> directory = OpenDirectory(c.txn(), parent);
  if (!directory.ok() || LoadDentry(c.txn(), parent, name)) return;  // a name that it kept
  AddEntry(c, &*directory, name, inode, type);
  AdvanceGeneration(c, &directory->record);
  SaveDirectory(c, *directory);
}

// Without it, the files that return with the directory could get fewer replicas than they had.
void RevivePolicy(Context& c, const WantedTree& tree, InodeId directory) {
  const auto policy = tree.base() != nullptr ? OwnPolicy(*tree.base(), directory) : std::nullopt;
  if (!policy || OwnPolicy(c.txn(), directory)) return;
  Save(&c.txn(), Family::kPolicies, keys::Inode(directory), *policy);
  c.ChangeCounters(0, 0, 0, +1);
}

void UnpinStagedFile(Context& c, InodeId file) {
  c.txn().Delete(Family::kMeta, StagedFileKey(file));
  for (const SessionId session : HoldersOf(c.txn(), file)) RemoveHold(c, file, session);
}

// Chunks that lose their last reference here go by the quorum delete of released chunks.
bool EmptyAndRemove(Context& c, InodeId inode, std::string* cursor) {
  if (!SyncSlots(c, {}, inode, cursor)) return false;
  if (const auto record = InodeRecordOf(c.txn(), inode))
    RemoveInode(c, inode, *record, /*deleted_by_quorum=*/false);
  return true;
}

bool RemoveParked(Context& c, InodeId root, InodeId inode, std::string* cursor) {
  auto record = InodeRecordOf(c.txn(), inode);
  if (!record || record->nlink() == 0) return true;
  if (IsDirectory(*record) || HoldersOf(c.txn(), inode).empty()) return EmptyAndRemove(c, inode, cursor);
  record->set_nlink(0);
  record->clear_parent();
  c.Touch(&*record);
  SaveInode(&c.txn(), inode, *record);
  c.txn().Put(Family::kOrphans, keys::Inode(inode), keys::Inode(root));
  c.effects().orphans.push_back(inode);
  return true;
}

// A received file gets a name. Earlier snapshots must not come to hold its chunks.
bool BeginHistory(Context& c, InodeId inode, proto::InodeRecord* record, std::string* cursor) {
  if (const uint64_t newest = NewestSnapshot(c.txn(), record->volume()); newest != 0) {
    const auto slots =
        ChunksOfInode(c.txn(), inode, cursor->empty() ? 0 : keys::NumberAt(*cursor, 0), kSlotsSyncedAtOnce);
    for (const ChunkAt& at : slots)
      PutKept(&c.txn(), {Family::kInodeChunks, keys::InodeChunk(inode, at.index), newest}, std::nullopt);
    if (slots.size() == kSlotsSyncedAtOnce) {
      *cursor = keys::Key(slots.back().index + 1);
      return false;
    }
    PutKept(&c.txn(), {Family::kInodes, keys::Inode(inode), newest}, std::nullopt);
  }
  record->clear_receiving();
  SaveInode(&c.txn(), inode, *record);
  return true;
}

void SyncXattrs(Context& c, InodeId inode, const XattrMap& wanted, proto::InodeRecord* record) {
  const XattrMap present = StoredXattrs(c.txn(), inode, *record);
  for (const auto& [name, value] : present) {
    if (!wanted.contains(name)) c.txn().Delete(Family::kXattrs, keys::Xattr(inode, name));
    IndexConsumers(&c.txn(), inode, name);
  }
  for (const auto& [name, value] : wanted) {
    const auto found = present.find(name);
    if (found == present.end() || found->second != value)
      c.txn().Put(Family::kXattrs, keys::Xattr(inode, name), value);
    IndexConsumers(&c.txn(), inode, name);
  }
  record->set_xattrs(static_cast<uint32_t>(wanted.size()));
  CountXattrBytes(c.txn(), inode, record);
}

}  // namespace

bool DetachInode(Context& c, const WantedTree& tree, InodeId inode, std::string* cursor) {
  if (inode == tree.root()) return true;
  const auto wanted = tree.Find(inode);
  auto record = InodeRecordOf(c.txn(), inode);
  if (record && record->nlink() > 0) {
    const NameSet names = StoredNames(c.txn(), inode, *record);
    if (wanted && wanted->names == names) return true;
    for (const auto& name : names) {
      if (!wanted || !wanted->names.contains(name)) DetachName(c, inode, name.first, name.second);
      if (names.size() > 1) c.txn().Delete(Family::kLinks, keys::Link(inode, name.first, name.second));
    }
  } else if (!wanted) {
    return true;
  } else {
    if (record) {
      if (record->receiving() && !BeginHistory(c, inode, &*record, cursor)) return false;
      if (record->has_cut()) ForgetCut(&c.txn(), inode, &*record);  // reclaimed after the volume was closed
      DropFromTrash(c, inode);
      c.txn().Delete(Family::kOrphans, keys::Inode(inode));
      if (IsStagedFile(c.txn(), inode)) UnpinStagedFile(c, inode);
    } else {
      CopyAttributes(wanted->record, &record.emplace());
      record->set_volume(wanted->record.volume());
      record->set_chunk_bytes(wanted->record.chunk_bytes());
      c.ChangeCounters(+1, 0, 0, 0);
      if (IsDirectory(*record)) RevivePolicy(c, tree, inode);
    }
    if (IsDirectory(*record)) {
      record->set_nlink(2);
      // A kernel that has removed a directory shows it as empty until it takes it for another one.
      if (AnyRecordOf(c.txn(), inode)) *record->mutable_btime() = c.now();
    }
    record->set_origin(wanted->record.origin());
    RememberOrigin(&c.txn(), inode, *record);
  }
  if (!IsDirectory(*record)) record->set_nlink(1);
  record->set_parent(tree.root().value());
  record->clear_name();
  SaveInode(&c.txn(), inode, *record);
  return true;
}

bool UpdateInode(Context& c, const WantedTree& tree, InodeId inode, std::string* cursor) {
  const auto wanted = tree.Find(inode);
  if (!wanted) return RemoveParked(c, tree.root(), inode, cursor);
  const bool is_own_content = wanted->content.reader == &c.txn() && wanted->content.inode == inode;
  if (IsRegular(wanted->record) && !is_own_content && !SyncSlots(c, wanted->content, inode, cursor))
    return false;
  auto record = InodeRecordOf(c.txn(), inode);
  if (!record) return true;
  CopyAttributes(wanted->record, &*record);
  if (!is_own_content) {
    if (IsRegular(*record)) record->set_written_seconds(c.now().seconds());
    KeepSize(&*record);
    ForgetRollback(&c.txn(), inode, &*record);
    if (wanted->record.has_rollback() && FeatureLevel(c.txn()) >= kPowerCutFeatureLevel) {
      *record->mutable_rollback() = wanted->record.rollback();
      record->mutable_rollback()->clear_awaits_writer();
    }
  }
  record->set_chunk_bytes(wanted->record.chunk_bytes());
  SyncXattrs(c, inode, tree.Xattrs(inode), &*record);
  if (inode != tree.root() && record->name().empty()) {
    // A file with several names is charged where its first is, so a restore keeps that one.
    const NameSet::value_type first(InodeId(wanted->record.parent()), wanted->record.name());
    record->set_parent(first.first.value());
    record->set_name(first.second);
    for (const auto& name : wanted->names) {
      AttachName(c, inode, record->type(), name.first, name.second);
      if (name != first) AddLink(c, inode, &*record, name.first, name.second);
    }
    if (!IsDirectory(*record)) record->set_nlink(static_cast<uint32_t>(wanted->names.size()));
  }
  AdvanceGeneration(c, &*record);
  SaveInode(&c.txn(), inode, *record);
  c.effects().inodes.push_back(inode);
  return true;
}

bool SyncSlots(Context& c, SlotSource source, InodeId file, std::string* cursor) {
  struct Slot {
    ChunkId present;
    ChunkId wanted;
  };
  const uint64_t first = cursor->empty() ? 0 : keys::NumberAt(*cursor, 0);
  std::map<uint64_t, Slot> slots;
  const auto read = [&](const MetaReader& reader, InodeId inode, uint64_t end, ChunkId Slot::* side) {
    auto it = reader.Scan(Family::kInodeChunks, keys::InodeChunk(inode, first), keys::InodeChunk(inode, end));
    for (size_t count = 0; it->Valid() && count <= kSlotsSyncedAtOnce; it->Next(), ++count)
      slots[keys::NumberAt(it->key(), 8)].*side = ChunkId(keys::NumberAt(it->value(), 0));
  };
  // In growing ranges: each step would otherwise search through all the keys that a delete has left behind.
  constexpr uint64_t kAllSlots = kMaxFileBytes / kMinChunkBytes + 1;
  for (uint64_t width = first == 0 ? kAllSlots : 2 * kSlotsSyncedAtOnce; slots.size() <= kSlotsSyncedAtOnce;
       width *= 16) {
    read(c.txn(), file, first + width, &Slot::present);
    if (source.reader != nullptr) read(*source.reader, source.inode, first + width, &Slot::wanted);
    if (width >= kAllSlots) break;
  }
  cursor->clear();
  int64_t grown = 0;
  size_t left = kSlotsSyncedAtOnce;
  for (const auto& [index, slot] : slots) {
    if (left-- == 0) {
      *cursor = keys::Key(index);
      break;
    }
    if (slot.present != slot.wanted) grown += ReplaceSlot(c, file, index, slot.wanted);
  }
  if (auto record = grown != 0 ? InodeRecordOf(c.txn(), file) : std::nullopt) {
    record->set_allocated_bytes(record->allocated_bytes() + static_cast<uint64_t>(grown));
    SaveInode(&c.txn(), file, *record);
  }
  return cursor->empty();
}

bool DiscardStagedFile(Context& c, InodeId file, std::string* cursor) {
  if (!file || !IsStagedFile(c.txn(), file)) return true;
  // One that is still being written is reclaimed like any orphan, which recalls the lease.
  if (!WriteLeaseOf(c.txn(), file) && !EmptyAndRemove(c, file, cursor)) return false;
  UnpinStagedFile(c, file);
  NoteReleased(c, file);
  return true;
}

}  // namespace cairn::master
