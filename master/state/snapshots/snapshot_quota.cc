#include "master/state/snapshots/snapshot_quota.h"

#include <algorithm>

#include "master/state/keys.h"
#include "master/state/tenants/usage_records.h"
#include "master/state/tenants/volumes.h"
#include "master/state/trash.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr std::string_view kSnapshotBytesPrefix = "snapshot/bytes/";  // volume:8 -> bytes:8
constexpr std::string_view kTrashBytesPrefix = "volume-trash/b";      // likewise
constexpr std::string_view kTrashOrderPrefix = "volume-trash/e";      // volume:8 seconds:8 nanos:8 inode:8

uint64_t LoadVolumeBytes(const MetaReader& reader, std::string_view prefix, uint64_t volume) {
  const auto row = reader.Get(Family::kMeta, keys::Key(prefix, volume));
  return row ? keys::NumberAt(*row, 0) : 0;
}

void SaveVolumeBytes(MetaTxn* txn, std::string_view prefix, uint64_t volume, uint64_t bytes) {
  if (bytes == LoadVolumeBytes(*txn, prefix, volume)) return;
  if (bytes == 0) return txn->Delete(Family::kMeta, keys::Key(prefix, volume));
  txn->Put(Family::kMeta, keys::Key(prefix, volume), keys::Key(bytes));
}

std::string TrashOrderKey(InodeId inode, const proto::TrashRecord& trash) {
  return keys::Key(kTrashOrderPrefix, trash.volume(), static_cast<uint64_t>(trash.deleted().seconds()),
                   uint64_t{trash.deleted().nanos()}, inode);
}

uint64_t TrashCharge(const proto::TrashRecord& trash) { return trash.bytes() + trash.metadata_bytes(); }

}  // namespace

SnapshotQuota SnapshotQuotaOf(const MetaReader& reader, uint64_t volume) {
  const auto record = HasSharing(reader) ? VolumeById(reader, volume) : std::nullopt;
  if (!record) return {};
  if (record->has_snapshot_quota_bytes()) return {record->snapshot_quota_bytes(), true};
  return {2 * LoadQuota(reader, InodeId(volume)).value_or(QuotaRecord()).limit.bytes};
}

uint64_t LoadSnapshotBytes(const MetaReader& reader, uint64_t volume) {
  return LoadVolumeBytes(reader, kSnapshotBytesPrefix, volume);
}

void SaveSnapshotBytes(MetaTxn* txn, uint64_t volume, uint64_t bytes) {
  SaveVolumeBytes(txn, kSnapshotBytesPrefix, volume, bytes);
}

void AddToVolumeTrash(MetaTxn* txn, InodeId inode, const proto::TrashRecord& trash) {
  if (trash.volume() == 0) return;
  txn->Put(Family::kMeta, TrashOrderKey(inode, trash), "");
  SaveVolumeBytes(txn, kTrashBytesPrefix, trash.volume(),
                  LoadVolumeBytes(*txn, kTrashBytesPrefix, trash.volume()) + TrashCharge(trash));
}

void TakeFromVolumeTrash(MetaTxn* txn, InodeId inode, const proto::TrashRecord& trash) {
  if (trash.volume() == 0) return;
  txn->Delete(Family::kMeta, TrashOrderKey(inode, trash));
  const uint64_t bytes = LoadVolumeBytes(*txn, kTrashBytesPrefix, trash.volume());
  SaveVolumeBytes(txn, kTrashBytesPrefix, trash.volume(), bytes - std::min(bytes, TrashCharge(trash)));
}

std::vector<uint64_t> VolumesWithTrash(const MetaReader& reader) {
  std::vector<uint64_t> volumes;
  for (auto it = reader.Scan(Family::kMeta, kTrashBytesPrefix, keys::After(kTrashBytesPrefix)); it->Valid();
       it->Next())
    volumes.push_back(keys::NumberAt(it->key(), kTrashBytesPrefix.size()));
  return volumes;
}

std::vector<InodeId> TrashBeyondQuota(const MetaReader& reader, uint64_t volume, size_t limit) {
  std::vector<InodeId> inodes;
  // A small snapshot quota must not take away the undo for deleting all files.
  const uint64_t of_files = LoadQuota(reader, InodeId(volume)).value_or(QuotaRecord()).limit.bytes;
  const uint64_t of_snapshots = SnapshotQuotaOf(reader, volume).bytes;
  const uint64_t allowed = std::max(2 * of_files, of_snapshots);
  uint64_t bytes = LoadVolumeBytes(reader, kTrashBytesPrefix, volume);
  if (of_files == 0 || of_snapshots == 0 || bytes <= allowed) return inodes;
  const std::string prefix = keys::Key(kTrashOrderPrefix, volume);
  for (auto it = reader.Scan(Family::kMeta, prefix, keys::After(prefix));
       it->Valid() && bytes > allowed && inodes.size() < limit; it->Next()) {
    const InodeId inode(keys::NumberAt(it->key(), it->key().size() - sizeof(uint64_t)));
    const auto trash = TrashRecordOf(reader, inode);
    if (!trash) continue;
    inodes.push_back(inode);
    bytes -= std::min(bytes, TrashCharge(*trash));
  }
  return inodes;
}

}  // namespace cairn::master
