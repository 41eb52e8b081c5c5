// Staging a received inode, and the steps of a restore or a receive.
#include "master/state/streams/staging.h"

#include <algorithm>
#include <string>
#include <vector>

#include "master/state/ops/ops.h"
#include "master/state/queries.h"
#include "master/state/streams/live_changes.h"
#include "master/state/streams/origins.h"
#include "master/state/streams/roll_forward.h"
#include "master/state/streams/staging_checks.h"
#include "master/state/tenants/metadata_allowance.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

using proto::StagingRecord;

constexpr int kRowsPerStagingStep = 8;

void MakeContentFile(Context& c, const WantedTree& tree, const proto::StagingCmd& op, InodeId inode,
                     proto::StagedInode* staged) {
  const InodeId file(staged->content());
  InodeId directory = tree.Resolve(op.image().names(0).parent());  // whose policy the chunks follow
  if (!LoadDirectory(c.txn(), directory).ok()) directory = tree.root();
  const auto base = tree.InBase(inode);
  proto::InodeRecord record;
  record.set_type(proto::REGULAR);
  record.set_mode(0600);
  record.set_uid(c.caller().uid());
  record.set_volume(op.volume());
  record.set_receiving(HasSharing(c.txn()));
  record.set_size(base ? base->size() : 0);
  record.set_chunk_bytes(base ? base->chunk_bytes() : tree.ChunkBytesIn(directory));
  c.Touch(&record);
  SaveInode(&c.txn(), file, record);
  c.ChangeCounters(+1, 0, 0, 0);
  c.txn().Put(Family::kOrphans, keys::Inode(file), keys::Inode(directory));
  c.txn().Put(Family::kMeta, StagedFileKey(file), "");
  if (base) staged->set_clone_cursor(keys::Key(uint64_t{0}));
}

// A new file is its own content file, so one new inode number is enough.
Status StageImage(Context& c, const WantedTree& tree, const proto::StagingCmd& op, StagingRecord* staging) {
  const proto::InodeImage& image = op.image();
  CAIRN_RETURN_IF_ERROR(CheckReceivedImage(image));
  if (op.with_content() && (image.removed() || image.type() != proto::REGULAR))
    return BadImage(image, "has content but is no file");
  CAIRN_ASSIGN_OR_RETURN(const InodeId unused, c.NewInode());
  const InodeId known = tree.Resolve(image.key());
  if (image.removed() && (!known || !tree.InBase(known)))
    return BadImage(image, "is removed, but the base does not have it");
  if (const auto record = known ? AnyRecordOf(c.txn(), known) : std::nullopt;
      record && !image.removed() && record->type() != image.type())
    return BadImage(image, "changes its type");
  const InodeId inode = known ? known : unused;
  proto::StagedInode staged = LoadStagedInode(c.txn(), op.volume(), inode).value_or(proto::StagedInode());
  if (!staged.has_image()) {
    staging->set_inodes(staging->inodes() + 1);
    c.txn().Put(Family::kMeta, StagingKey(op.volume(), StagingTable::kKeys, image.key()), keys::Inode(inode));
  }
  staging->set_metadata_bytes(staging->metadata_bytes() -
                              std::min(staging->metadata_bytes(), MetadataBytesOf(staged.image())) +
                              MetadataBytesOf(image));
  *staged.mutable_image() = image;
  if (op.with_content() && staged.content() == 0) {
    staged.set_content(unused.value());
    MakeContentFile(c, tree, op, inode, &staged);
  }
  if (!staged.clone_cursor().empty())
    SyncSlots(c, {tree.base(), inode}, InodeId(staged.content()), staged.mutable_clone_cursor());
  SaveStagedInode(&c.txn(), op.volume(), inode, staged);
  return Status::Ok();
}

Status CollectLiveChanges(Context& c, const WantedTree& tree, StagingRecord* staging) {
  CAIRN_ASSIGN_OR_RETURN(const LiveChanges changes, NextLiveChanges(c.txn(), staging));
  for (const InodeId inode : changes.inodes) {
    if (tree.IsStaged(inode)) continue;
    SaveStagedInode(&c.txn(), staging->volume(), inode, {});
    staging->set_inodes(staging->inodes() + 1);
  }
  if (changes.end) EnterPhase(staging, StagingRecord::CHECKING);
  return Status::Ok();
}

// False: the inode needs another step.
Result<bool> VisitStagedInode(Context& c, const WantedTree& tree, InodeId inode, StagingRecord* staging) {
  switch (staging->phase()) {
    case StagingRecord::CHECKING:
      return CheckStagedInode(&c.txn(), tree, inode, staging);
    case StagingRecord::DETACHING:
      return DetachInode(c, tree, inode, staging->mutable_inner_cursor());
    case StagingRecord::UPDATING:
      return UpdateInode(c, tree, inode, staging->mutable_inner_cursor());
    default: {
      const auto staged = LoadStagedInode(c.txn(), staging->volume(), inode);
      return !staged || DiscardStagedFile(c, InodeId(staged->content()), staging->mutable_inner_cursor());
    }
  }
}

StagingRecord::Phase PhaseAfter(const StagingRecord& staging) {
  if (staging.phase() == StagingRecord::CLEANING) return StagingRecord::DONE;
  if (staging.phase() == StagingRecord::UPDATING && !staging.has_received()) return StagingRecord::PUBLISHING;
  return static_cast<StagingRecord::Phase>(staging.phase() + 1);
}

// Cleaning visits all tables, the other phases only that of the inodes.
Status VisitStagedRows(Context& c, const WantedTree& tree, StagingRecord* staging) {
  const bool cleaning = staging->phase() == StagingRecord::CLEANING;
  const std::string inodes = StagingKey(staging->volume(), StagingTable::kInodes);
  const std::string prefix = cleaning ? StagingTablesPrefix(staging->volume()) : inodes;
  std::vector<std::string> rows;
  for (auto it = c.txn().Scan(Family::kMeta, std::max(prefix, staging->cursor()), keys::After(prefix));
       it->Valid() && std::ssize(rows) < kRowsPerStagingStep; it->Next())
    rows.emplace_back(it->key());
  for (const std::string& row : rows) {
    if (row.starts_with(inodes)) {
      CAIRN_ASSIGN_OR_RETURN(const bool done,
                             VisitStagedInode(c, tree, InodeId(keys::NumberAt(row, inodes.size())), staging));
      if (!done) return Status::Ok();
      staging->set_inodes_done(staging->inodes_done() + 1);
    }
    if (cleaning) c.txn().Delete(Family::kMeta, row);
    staging->set_cursor(row + '\0');
    staging->clear_inner_cursor();
  }
  if (!rows.empty()) return Status::Ok();
  if (staging->phase() == StagingRecord::CHECKING)
    CAIRN_RETURN_IF_ERROR(CheckStagedUsage(c.txn(), tree.root(), *staging));
  EnterPhase(staging, PhaseAfter(*staging));
  return Status::Ok();
}

}  // namespace

Status ApplyStaging(Context& c, const std::string& serialized) {
  proto::StagingCmd op;
  if (!op.ParseFromString(serialized)) return {StatusCode::kMalformed, "a staging command cannot be parsed"};
  StagingRecord staging = LoadStaging(c.txn(), op.volume());
  const StagingRecord::Phase phase = staging.phase();
  const bool has_steps = phase >= StagingRecord::COLLECTING && phase != StagingRecord::PUBLISHING;
  if (op.has_image() ? phase != StagingRecord::RECEIVING : !has_steps)
    return {StatusCode::kFailedPrecondition, "the command does not fit the phase of the staging"};
  const WantedTree tree(c.txn(), staging);
  if (op.has_image()) {
    CAIRN_RETURN_IF_ERROR(StageImage(c, tree, op, &staging));
  } else if (phase == StagingRecord::COLLECTING) {
    CAIRN_RETURN_IF_ERROR(CollectLiveChanges(c, tree, &staging));
  } else {
    CAIRN_RETURN_IF_ERROR(VisitStagedRows(c, tree, &staging));
  }
  staging.set_last_used(c.now().seconds());
  SaveStaging(&c.txn(), staging);
  return Status::Ok();
}

}  // namespace cairn::master
