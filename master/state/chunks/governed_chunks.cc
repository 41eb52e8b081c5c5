#include "master/state/chunks/governed_chunks.h"

#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/snapshots/history.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/state_machine.h"
#include "master/state/trash.h"

namespace cairn::master {
namespace {

// As EffectivePolicy climbs.
InodeId GoverningDirectory(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record) {
  if (record.nlink() != 0) return InodeId(record.parent());
  if (const auto trash = TrashRecordOf(reader, inode)) return InodeId(trash->parent());
  const auto was_in = reader.Get(Family::kOrphans, keys::Inode(inode));
  return InodeId(was_in && was_in->size() == sizeof(uint64_t) ? keys::NumberAt(*was_in, 0) : record.parent());
}

}  // namespace

GovernedChunks::GovernedChunks(std::set<InodeId> tops) : tops_(std::move(tops)) {
  if (tops_.contains(kRootInode)) all_.emplace();
  if (all_ || tops_.empty()) return;
  // Read last, so that a file that is deleted during the walk is met there.
  stack_.push_back({Family::kOrphans, false, "", ""});
  for (const InodeId top : tops_) {
    Push(top, Family::kDirIndex);
    Push(top, Family::kInodeChunks);
  }
}

// History is read after the live rows, which may move into it meanwhile.
void GovernedChunks::Push(InodeId inode, Family family) {
  const std::string kept = keys::Key(kKeptValuePrefix, static_cast<char>(family), inode);
  stack_.push_back({family, true, kept, keys::After(kept)});
  stack_.push_back({family, false, keys::Inode(inode), keys::After(keys::Inode(inode))});
}

std::vector<ChunkId> GovernedChunks::NextPage(const MetaReader& reader, size_t work) {
  if (all_) return all_->NextPage(reader, work);
  const bool has_history = AnyVolumeHasSnapshots(reader);
  std::vector<ChunkId> page;
  for (size_t spent = 0; spent < work && !stack_.empty();) {
    Rows rows = std::move(stack_.back());
    stack_.pop_back();
    if (rows.kept && !has_history) continue;
    const auto below_children = std::ssize(stack_);
    const auto it = reader.Scan(rows.kept ? Family::kMeta : rows.family, rows.next, rows.end);
    if (!it->Valid()) ++spent;
    for (; it->Valid() && spent < work; it->Next(), ++spent) Visit(reader, rows, *it, &page);
    if (it->Valid())
      stack_.insert(stack_.begin() + below_children,
                    {rows.family, rows.kept, std::string(it->key()), rows.end});
  }
  return page;
}

void GovernedChunks::Visit(const MetaReader& reader, const Rows& rows, const MetaIterator& row,
                           std::vector<ChunkId>* page) {
  if (rows.family == Family::kOrphans) {
    const InodeId orphan(keys::NumberAt(row.key(), 0));
    if (tops_.contains(orphan) || !IsGoverned(reader, orphan)) return;
    Push(orphan, Family::kDirIndex);
    return Push(orphan, Family::kInodeChunks);
  }
  const auto value = rows.kept ? DecodeKept(row.value()) : std::string(row.value());
  if (!value) return;
  if (rows.family == Family::kInodeChunks) return page->push_back(ChunkId(keys::NumberAt(*value, 0)));

  proto::DirIndexRecord entry;
  if (!entry.ParseFromString(*value)) return;  // fsck names it
  const InodeId child(entry.inode());
  const bool directory = entry.type() == proto::DIRECTORY;
  if (tops_.contains(child)) return;
  if (rows.kept) {
    if (IsGoverned(reader, child)) return;  // it is reached where it is now
    if ((directory || InodeExists(reader, child)) && !departed_.insert(child).second) return;
  } else if (directory) {
    // In damaged metadata an entry may lead back up.
    const auto record = InodeRecordOf(reader, child);
    if (!record || record->parent() != keys::NumberAt(row.key(), 0) || departed_.contains(child)) return;
  }
  Push(child, directory ? Family::kDirIndex : Family::kInodeChunks);
}

bool GovernedChunks::IsGoverned(const MetaReader& reader, InodeId inode) const {
  for (int depth = 0; depth < kMaxDepth && inode != kRootInode; ++depth) {
    const auto record = InodeRecordOf(reader, inode);
    if (!record) return false;
    if (tops_.contains(inode) || tops_.contains(InodeId(record->volume()))) return true;
    inode = GoverningDirectory(reader, inode, *record);
  }
  return false;
}

}  // namespace cairn::master
