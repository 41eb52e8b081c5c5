#include "master/state/snapshots/history_scope.h"

#include <vector>

#include "master/state/records.h"
#include "master/state/snapshots/history.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {

HistoryScope::HistoryScope(MetaTxn* txn, const proto::LogCommand& command)
    : txn_(*txn), repairing_(command.has_repair_metadata()) {
  // Otherwise reading a tree would copy all its inodes.
  if (!command.has_accessed() && AnyVolumeHasSnapshots(txn_)) txn_.set_observer(this);
}

HistoryScope::~HistoryScope() { txn_.set_observer(nullptr); }

void HistoryScope::BeforeChange(Family family, std::string_view key, const Value& after) {
  if (!IsVersioned(family)) return;
  const InodeId inode(keys::NumberAt(key, 0));
  if (!snapshots_.contains(inode))
    LearnVolume(inode,
                family == Family::kInodes && after ? after : txn_.Get(Family::kInodes, keys::Inode(inode)));
  const auto known = snapshots_.find(inode);
  if (known == snapshots_.end()) {
    early_[inode].try_emplace({family, std::string(key)}, txn_.Get(family, key));
  } else if (!known->second.empty()) {
    Keep(known->second, family, key, txn_.Get(family, key), after);
  }
}

void HistoryScope::LearnVolume(InodeId inode, const Value& record) {
  proto::InodeRecord parsed;
  if (!record || !parsed.ParseFromString(*record)) return;
  const std::vector<uint64_t>& snapshots = snapshots_[inode] =
      parsed.receiving() ? std::vector<uint64_t>() : SnapshotsFromNewest(txn_, parsed.volume());
  const auto early = early_.extract(inode);
  if (!early || snapshots.empty()) return;
  for (const auto& [place, before] : early.mapped())
    Keep(snapshots, place.first, place.second, before, txn_.Get(place.first, place.second));
}

void HistoryScope::Keep(const std::vector<uint64_t>& snapshots, Family family, std::string_view key,
                        const Value& before, const Value& after) {
  if (before == after) return;
  // A lost slot that fsck puts back was lost to the snapshots too.
  if (repairing_ && family == Family::kInodeChunks && !before) return;
  const auto kept = LastKeptAmong(txn_, family, key, snapshots);
  if (!kept) {
    PutKept(&txn_, {family, std::string(key), snapshots.front()}, before);
  } else if (!kept->value && !after) {
    DeleteKept(&txn_, {family, std::string(key), kept->snapshot});  // a temporary file leaves nothing
  }
}

}  // namespace cairn::master
