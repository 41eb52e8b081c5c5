#include "master/state/streams/origins.h"

#include "master/state/records.h"
#include "master/state/snapshots/history.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/staging.h"
#include "master/store/shared_keys.h"

namespace cairn::master {
namespace {

std::string OriginRow(uint64_t volume, std::string_view key) {
  return keys::Key(std::string_view("origin/"), volume, key);
}

}  // namespace

std::string ImageKeyOf(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record) {
  if (inode == RootOfVolume(record.volume())) return std::string(kImageKeyBytes, '\0');
  if (!record.origin().empty()) return record.origin();
  Uuid cluster;  // stays zero for a store in memory
  Uuid::Parse(reader.Get(Family::kMeta, kStoreClusterKey).value_or(""), &cluster);
  return keys::Key(cluster.high, inode);
}

InodeId InodeOfImageKey(const MetaReader& live, uint64_t volume, std::string_view key) {
  if (key == std::string(kImageKeyBytes, '\0')) return RootOfVolume(volume);
  if (const auto received = live.Get(Family::kMeta, OriginRow(volume, key)))
    return InodeId(keys::NumberAt(*received, 0));
  const InodeId inode(keys::NumberAt(key, 8));
  const auto record = AnyRecordOf(live, inode);
  const bool made_here = record && record->volume() == volume && ImageKeyOf(live, inode, *record) == key;
  return made_here && !IsStagedFile(live, inode) ? inode : InodeId();
}

std::optional<proto::InodeRecord> AnyRecordOf(const MetaReader& live, InodeId inode) {
  auto value = live.Get(Family::kInodes, keys::Inode(inode));
  if (!value) value = AnyKeptValue(live, Family::kInodes, keys::Inode(inode));
  proto::InodeRecord record;
  if (!value || !record.ParseFromString(*value)) return std::nullopt;
  return record;
}

void RememberOrigin(MetaTxn* txn, InodeId inode, const proto::InodeRecord& record) {
  if (!record.origin().empty())
    txn->Put(Family::kMeta, OriginRow(record.volume(), record.origin()), keys::Inode(inode));
}

void ForgetOriginIfUnused(MetaTxn* txn, InodeId inode, const proto::InodeRecord& record) {
  if (!record.origin().empty() && !AnyRecordOf(*txn, inode))
    txn->Delete(Family::kMeta, OriginRow(record.volume(), record.origin()));
}

}  // namespace cairn::master
