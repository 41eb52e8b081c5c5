#include "master/state/streams/changes.h"

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/inode_comparer.h"

namespace cairn::master {
namespace {

constexpr size_t kInodesPerChangesPage = 256;
constexpr size_t kReadsPerChangesPage = 1024;
constexpr size_t kBytesPerChangesPage = 1 << 20;
constexpr int kMaxResentRanges = 1024;
constexpr size_t kMaxInodeChangeBytes = 12 << 20;  // with a page before it, this still fits a message

Status BadChangesCursor() {
  return {StatusCode::kInvalidArgument,
          "the cursor does not belong to this list of changes: start from the beginning"};
}

class ChangesPage {
 public:
  ChangesPage(const MetaReader& live, uint64_t volume, const proto::ChangesRequest& request)
      : comparer_(live, volume, request) {
    result_.set_cursor(request.cursor());
    result_.set_with_altered(request.with_altered());
  }

  bool full() const {
    return steps_ >= kInodesPerChangesPage || comparer_.reads() >= kReadsPerChangesPage ||
           bytes_ >= kBytesPerChangesPage;
  }
  const std::string& cursor() const { return result_.cursor(); }
  const InodeComparer& comparer() const { return comparer_; }

  // Moves the cursor, and lists the inode if one is given and it differs.
  Status Step(std::string cursor, InodeId inode = {}, uint64_t first_slot = 0) {
    ++steps_;
    auto [change, next_slot] = inode ? comparer_.Compare(inode, first_slot) : InodeComparer::Outcome();
    result_.set_cursor(next_slot == 0 ? std::move(cursor) : ComparisonCursor::Text(inode, next_slot));
    if (!change) return Status::Ok();
    const size_t bytes = change->ByteSizeLong();
    if (bytes > kMaxInodeChangeBytes) {
      return {StatusCode::kFileTooLarge,
              "the names and extended attributes of inode " + ToString(inode) + " exceed " +
                  std::to_string(kMaxInodeChangeBytes >> 20) +
                  " MiB: locate it with `find -inum`, remove some, and take a new snapshot"};
    }
    bytes_ += bytes;
    change->set_cursor(result_.cursor());
    *result_.add_changes() = *std::move(change);
    return Status::Ok();
  }
  void End() { result_.set_end(true); }
  proto::ChangesResult Take() { return std::move(result_); }

 private:
  InodeComparer comparer_;
  proto::ChangesResult result_;
  size_t steps_ = 0;
  size_t bytes_ = 0;
};

Status FillFromHistory(const MetaReader& live, const HistorySpan& span, ChangesPage* page) {
  if (page->cursor().size() % sizeof(uint64_t) != 0 || page->cursor().size() > 2 * sizeof(uint64_t))
    return BadChangesCursor();
  const ComparisonCursor start(page->cursor());
  const InodeId after = start.after;
  // The page is full before it passes the end of a list that was cut off.
  std::set<InodeId> inodes;
  for (const InodeId inode : ChangedInodes(live, span, after, kInodesPerChangesPage)) inodes.insert(inode);
  for (const InodeId inode : page->comparer().AlteredAfter(after, kInodesPerChangesPage))
    inodes.insert(inode);
  for (const InodeId inode : inodes) {
    if (page->full()) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(page->Step(keys::Inode(inode), inode, start.FirstSlotOf(inode)));
    if (ComparisonCursor(page->cursor()).after != inode) return Status::Ok();
  }
  if (inodes.size() < kInodesPerChangesPage) page->End();
  return Status::Ok();
}

// Lists entries from the cursor on, up to and including the first subdirectory. True: the directory has no
// more.
Result<bool> FillFromDirectory(const MetaReader& tree, InodeId directory, ChangesPage* page) {
  for (auto it = tree.Scan(Family::kDirIndex, page->cursor(), keys::After(keys::Inode(directory)));
       it->Valid(); it->Next()) {
    if (page->full()) return false;
    proto::DirIndexRecord entry;
    CAIRN_CHECK(entry.ParseFromString(std::string(it->value())), "a stored directory entry cannot be parsed");
    const InodeId inode(entry.inode());
    const auto record = InodeRecordOf(tree, inode);
    // A file with several names is listed at the one in its record.
    const bool listed = record && record->parent() == directory.value() && record->name() == entry.name();
    if (listed && IsDirectory(*record)) {
      CAIRN_RETURN_IF_ERROR(page->Step(keys::DirIndex(inode, 0), inode));
      return false;
    }
    CAIRN_RETURN_IF_ERROR(
        page->Step(keys::DirIndex(directory, keys::NumberAt(it->key(), 8) + 1), listed ? inode : InodeId()));
  }
  return true;
}

// Parents come first. The cursor is the next key of Family::kDirIndex; the way back up is in the records.
Status FillFromTree(const MetaReader& tree, InodeId root, ChangesPage* page) {
  if (page->cursor().empty()) CAIRN_RETURN_IF_ERROR(page->Step(keys::DirIndex(root, 0), root));
  if (page->cursor().size() != 2 * sizeof(uint64_t)) return BadChangesCursor();
  while (!page->full()) {
    const InodeId directory(keys::NumberAt(page->cursor(), 0));
    const Result<proto::InodeRecord> record = LoadDirectory(tree, directory);
    if (!record.ok()) return BadChangesCursor();
    CAIRN_ASSIGN_OR_RETURN(const bool exhausted, FillFromDirectory(tree, directory, page));
    if (!exhausted) continue;
    if (directory == root) {
      page->End();
      break;
    }
    const InodeId parent(record->parent());
    const auto dentry = LoadDentry(tree, parent, record->name());
    if (!dentry || dentry->inode() != directory.value())
      return {StatusCode::kDamaged,
              "directory " + ToString(directory) + " is missing from its parent: run `cairn fsck`"};
    CAIRN_RETURN_IF_ERROR(page->Step(keys::DirIndex(parent, dentry->entry() + 1)));
  }
  return Status::Ok();
}

}  // namespace

Result<proto::ChangesResult> ListChanges(const MetaReader& live, uint64_t volume,
                                         const proto::ChangesRequest& request) {
  for (const uint64_t id : {request.from(), request.to()}) {
    if (id == 0) continue;
    if (const auto snapshot = SnapshotById(live, volume, id);
        !snapshot || snapshot->state() != proto::SNAPSHOT_READY) {
      return Status(StatusCode::kNotFound, "the volume has no snapshot with id " + std::to_string(id) +
                                               "; it may just have been removed: see `cairn snapshot list`");
    }
  }
  if (request.resend_size() > kMaxResentRanges)
    return Status(StatusCode::kInvalidArgument, "one request names at most 1024 ranges to resend");
  ChangesPage page(live, volume, request);
  CAIRN_RETURN_IF_ERROR(
      request.from() == 0
          ? FillFromTree(SnapshotReader(live, volume, request.to()), RootOfVolume(volume), &page)
          : FillFromHistory(live, {volume, request.from(), request.to()}, &page));
  CAIRN_RETURN_IF_ERROR(live.status());
  return page.Take();
}

}  // namespace cairn::master
