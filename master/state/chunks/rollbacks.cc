#include "master/state/chunks/rollbacks.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "common/features.h"
#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/rollback_list.h"
#include "master/state/pending_shrinks.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

uint64_t SizeToKeep(const proto::InodeRecord& file) {
  return file.appended_end() == file.size() ? file.appended_begin() : file.size();
}

// The last chunk in [first, end). The store has no backward scan, and a hole may span 2^47 slots.
std::optional<ChunkAt> LastChunkIn(const MetaReader& reader, InodeId inode, uint64_t first, uint64_t end) {
  if (first >= end) return std::nullopt;
  if (const auto chunk = ChunkAtIndex(reader, inode, end - 1)) return ChunkAt{end - 1, *chunk};
  std::optional<ChunkAt> last;
  while (first < end) {
    const uint64_t middle = first + (end - first) / 2;
    const std::vector<ChunkAt> next = ChunksOfInode(reader, inode, middle, 1);
    if (next.empty() || next.front().index >= end) {
      end = middle;
    } else {
      last = next.front();
      first = next.front().index + 1;
    }
  }
  return last;
}

// Emptied chunks stay beyond the end, because their records tell a surviving writer of its loss.
uint64_t SurvivingSize(const MetaReader& reader, InodeId inode, const proto::InodeRecord& file) {
  const uint64_t kept = SizeToKeep(file);
  const uint64_t chunk_bytes = file.chunk_bytes();
  if (kept == file.size() || chunk_bytes == 0) return file.size();
  uint64_t end = (file.size() - 1) / chunk_bytes + 1;
  while (const std::optional<ChunkAt> at = LastChunkIn(reader, inode, kept / chunk_bytes, end)) {
    const auto chunk = LoadChunk(reader, at->chunk);
    // A lost record says nothing about the data, which fsck may bring back.
    const uint64_t length =
        chunk ? LengthInFile(*chunk, chunk->sealed().seq(), chunk->length()) : chunk_bytes;
    if (length != 0) return std::clamp(at->index * chunk_bytes + length, kept, file.size());
    end = at->index;
  }
  return kept;
}

void AddRollback(Context& c, const proto::ChunkRecord& chunk, bool certain, proto::InodeRecord* file) {
  const uint64_t begin = chunk.index() * file->chunk_bytes();
  const uint64_t first = file->has_rollback() ? std::min(file->rollback().begin(), begin) : begin;
  proto::Rollback& rollback = *file->mutable_rollback();
  *rollback.mutable_when() = c.now();
  rollback.set_size_before(std::max(rollback.size_before(), file->size()));
  rollback.set_begin(first);
  rollback.set_end(std::max(rollback.end(), begin + file->chunk_bytes()));
  rollback.set_certain(rollback.certain() || certain);
  rollback.set_awaits_writer(true);
  rollback.clear_told();
}

}  // namespace

void NoteCommittedWrites(Context& c, const proto::InodeCommit& commit, uint64_t size,
                         proto::InodeRecord* file) {
  // Under the lease that lost them, the writes that it counts may be the lost ones.
  if (!file->rollback().awaits_writer() &&
      commit.rewritten_bytes() >= std::max({size, file->rollback().size_before(), uint64_t{1}}))
    ForgetRollback(&c.txn(), InodeId(commit.inode()), file);
  if (!commit.has_preallocated_bytes()) {
    if (commit.has_size() || size != file->size()) KeepSize(file);
    return;
  }
  const uint64_t kept = std::max(SizeToKeep(*file), commit.preallocated_bytes());
  if (kept >= size || FeatureLevel(c.txn()) < kPowerCutFeatureLevel) return KeepSize(file);
  file->set_appended_begin(kept);
  file->set_appended_end(size);
}

void NoteRecovered(Context& c, const proto::ChunkRecord& before, const proto::ChunkRecord& after,
                   bool quorum_forgot) {
  const bool certain = after.sealed().seq() < before.sealed().seq();
  if (!certain && !before.has_loss() && !quorum_forgot) return;
  if (FeatureLevel(c.txn()) < kPowerCutFeatureLevel) return;
  for (const InodeId inode : LiveFilesOfChunk(c.txn(), after)) {
    auto file = InodeRecordOf(c.txn(), inode);
    if (!file) continue;
    if (before.has_loss()) {
      KeepSize(&*file);
    } else {
      AddRollback(c, after, certain, &*file);
    }
    SaveInode(&c.txn(), inode, *file);
    if (!WriteLeaseOf(c.txn(), inode)) FinishRollback(c, inode);
  }
}

void FinishRollback(Context& c, InodeId inode) {
  auto file = InodeRecordOf(c.txn(), inode);
  if (!file || !file->rollback().awaits_writer()) return;
  proto::Rollback& rollback = *file->mutable_rollback();
  rollback.clear_awaits_writer();
  rollback.set_size_before(std::max(rollback.size_before(), file->size()));
  if (const uint64_t size = SurvivingSize(c.txn(), inode, *file); size < file->size()) {
    rollback.set_certain(true);
    file->set_size(size);
    file->set_appended_end(size);
  }
  SaveInode(&c.txn(), inode, *file);
  // Otherwise the file may be whole, with a time that fsync has promised to keep.
  if (rollback.certain()) MarkModified(c, inode);
}

Status ApplyMarkRollbacks(Context& c, const proto::MarkRollbacksCmd& op) {
  for (const uint64_t number : op.inodes()) {
    const InodeId inode(number);
    auto file = InodeRecordOf(c.txn(), inode);
    if (!file || !file->has_rollback()) {
      SetRollbackListed(&c.txn(), inode, false);
      continue;
    }
    file->mutable_rollback()->set_told(true);
    if (op.dismiss() && !file->rollback().awaits_writer()) ForgetRollback(&c.txn(), inode, &*file);
    SaveInode(&c.txn(), inode, *file);
  }
  return Status::Ok();
}

}  // namespace cairn::master
