#include "master/state/chunks/cuts.h"

#include <algorithm>
#include <string_view>

#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/namespace_ops.h"
#include "master/state/queries.h"
#include "master/state/trash.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr std::string_view kCutPrefix = "cut/";  // inode:8

bool ExceedsSlice(Context& c, InodeId inode, uint64_t first) {
  const size_t slice = c.command().slice_chunks();
  return slice != 0 && ChunksOfInode(c.txn(), inode, first, slice + 1).size() > slice &&
         FeatureLevel(c.txn()) >= kScaleFeatureLevel;
}

// Returns the bytes that they had allocated.
uint64_t DropSlots(Context& c, InodeId inode, const proto::Cut& cut, const std::vector<ChunkAt>& slots) {
  if (!cut.deleted() || cut.tombstoned())
    return DeleteChunks(c, inode, cut.next(), cut.deleted(), slots.size());
  // A chunk that was shared at the commit has no tombstones, and may have lost its other references since.
  // Released chunks get a quorum delete of their own.
  uint64_t freed = 0;
  for (const ChunkAt& at : slots) freed += static_cast<uint64_t>(-ReplaceSlot(c, inode, at.index, ChunkId{}));
  return freed;
}

}  // namespace

bool IsCutOff(const MetaReader& reader, InodeId inode, uint64_t index) {
  const auto file = InodeRecordOf(reader, inode);
  return file && IsCutOff(*file, index);
}

std::vector<InodeId> FilesWithCuts(const MetaReader& reader) {
  std::vector<InodeId> files;
  for (auto it = reader.Scan(Family::kMeta, kCutPrefix, keys::After(kCutPrefix)); it->Valid(); it->Next())
    files.emplace_back(keys::NumberAt(it->key(), kCutPrefix.size()));
  return files;
}

bool CutIfLarge(Context& c, InodeId inode, uint64_t first, proto::InodeRecord* file) {
  if (!file->has_cut() && !ExceedsSlice(c, inode, first)) return false;
  if (!IsCutOff(*file, first)) {
    file->mutable_cut()->set_first(first);
    file->mutable_cut()->set_next(first);
  }
  c.txn().Put(Family::kMeta, keys::Key(kCutPrefix, inode), "");
  c.effects().cuts.push_back(inode);
  return true;
}

bool DeleteIfLarge(Context& c, InodeId inode, proto::InodeRecord* file) {
  if (!IsRegular(*file) || !CutIfLarge(c, inode, 0, file)) return false;
  file->mutable_cut()->set_deleted(true);
  file->mutable_cut()->set_tombstoned(c.command().all_tombstoned());
  EndWriteLease(c, inode);
  c.effects().inodes_removed.push_back(inode);
  return true;
}

void ForgetCut(MetaTxn* txn, InodeId inode, proto::InodeRecord* file) {
  file->clear_cut();
  txn->Delete(Family::kMeta, keys::Key(kCutPrefix, inode));
}

Status ApplyDropSlice(Context& c, const proto::DropSliceCmd& op) {
  const InodeId inode(op.inode());
  proto::InodeRecord file = InodeRecordOf(c.txn(), inode).value_or(proto::InodeRecord());
  if (!file.has_cut()) {
    ForgetCut(&c.txn(), inode, &file);
    return Status::Ok();
  }
  const proto::Cut cut = file.cut();
  const std::vector<ChunkAt> slots =
      ChunksOfInode(c.txn(), inode, cut.next(), std::max(1U, c.command().slice_chunks()));
  if (slots.empty()) {
    ForgetCut(&c.txn(), inode, &file);
  } else {
    file.set_allocated_bytes(file.allocated_bytes() -
                             std::min(file.allocated_bytes(), DropSlots(c, inode, cut, slots)));
    file.mutable_cut()->set_next(slots.back().index + 1);
  }
  SaveInode(&c.txn(), inode, file);
  if (file.nlink() == 0) CountTrashAnew(c, inode, file);
  if (slots.empty() && cut.deleted()) RemoveInode(c, inode, file, /*deleted_by_quorum=*/true);
  return Status::Ok();
}

}  // namespace cairn::master
