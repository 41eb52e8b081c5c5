#include "master/state/snapshots/alterations.h"

#include "master/state/keys.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

// volume:8 inode:8 index:8 -> id:8 of the volume's newest snapshot at that time
constexpr std::string_view kAlteredChunkPrefix = "snapshot/altered/";
constexpr std::string_view kGuidHistoryPrefix =
    "snapshot/guids/";  // id:8 -> guid:16..., the present one last
constexpr size_t kMostFormerGuids = 16;
// Bounds one batch. The removal of a later snapshot drops more.
constexpr size_t kAlterationsDroppedAtOnce = 4096;

}  // namespace

AlterationRow AlteredChunkRow(const MetaReader& reader, uint64_t volume, InodeId inode, uint64_t index) {
  return {keys::Key(kAlteredChunkPrefix, volume, inode, index), keys::Key(NewestSnapshot(reader, volume))};
}

AlterationRow NewGuidRow(const MetaReader& reader, const proto::SnapshotRecord& snapshot,
                         const std::string& new_guid) {
  std::vector<std::string> former = FormerGuids(reader, snapshot);
  if (former.size() == kMostFormerGuids) former.erase(former.begin() + 1);
  std::string guids;
  for (const std::string& guid : former) guids += guid;
  return {keys::Key(kGuidHistoryPrefix, snapshot.id()), guids + snapshot.guid() + new_guid};
}

std::vector<std::string> FormerGuids(const MetaReader& reader, const proto::SnapshotRecord& snapshot) {
  const auto guids = reader.Get(Family::kMeta, keys::Key(kGuidHistoryPrefix, snapshot.id()));
  // An older master changes the guid without recording the chunk.
  if (!guids || !guids->ends_with(snapshot.guid())) return {};
  std::vector<std::string> former;
  for (size_t at = 0; at + sizeof(Uuid) < guids->size(); at += sizeof(Uuid))
    former.push_back(guids->substr(at, sizeof(Uuid)));
  return former;
}

std::vector<InodeId> AlteredInodes(const MetaReader& reader, uint64_t volume, InodeId after, size_t limit) {
  const std::string prefix = keys::Key(kAlteredChunkPrefix, volume);
  std::vector<InodeId> inodes;
  while (inodes.size() < limit) {
    const auto it = reader.Scan(Family::kMeta, keys::After(prefix + keys::Inode(after)), keys::After(prefix));
    if (!it->Valid()) break;
    after = inodes.emplace_back(keys::NumberAt(it->key(), prefix.size()));
  }
  return inodes;
}

std::vector<uint64_t> AlteredSlots(const MetaReader& reader, uint64_t volume, uint64_t snapshot,
                                   InodeId inode, size_t limit) {
  const std::string prefix = keys::Key(kAlteredChunkPrefix, volume, inode);
  std::vector<uint64_t> slots;
  for (auto it = reader.Scan(Family::kMeta, prefix, keys::After(prefix)); it->Valid() && slots.size() < limit;
       it->Next()) {
    if (keys::NumberAt(it->value(), 0) >= snapshot) slots.push_back(keys::NumberAt(it->key(), prefix.size()));
  }
  return slots;
}

void DropAlterations(MetaTxn* txn, const proto::SnapshotRecord& deleted) {
  const std::string history = keys::Key(kGuidHistoryPrefix, deleted.id());
  if (txn->Get(Family::kMeta, history)) txn->Delete(Family::kMeta, history);
  const std::vector<proto::SnapshotRecord> left = SnapshotsOf(*txn, deleted.volume());
  const std::string prefix = keys::Key(kAlteredChunkPrefix, deleted.volume());
  std::vector<std::string> unused;
  size_t seen = 0;
  for (auto it = txn->Scan(Family::kMeta, prefix, keys::After(prefix));
       it->Valid() && seen++ < kAlterationsDroppedAtOnce; it->Next()) {
    if (left.empty() || keys::NumberAt(it->value(), 0) < left.front().id()) unused.emplace_back(it->key());
  }
  for (const std::string& key : unused) txn->Delete(Family::kMeta, key);
}

}  // namespace cairn::master
