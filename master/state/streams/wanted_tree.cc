#include "master/state/streams/wanted_tree.h"

#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/state_machine.h"
#include "master/state/streams/origins.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {

NameSet StoredNames(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record) {
  NameSet names;
  if (record.nlink() == 0 || inode == kRootInode || IsVolumeRoot(inode, record)) return names;
  names.emplace(InodeId(record.parent()), record.name());
  if (IsDirectory(record) || record.nlink() == 1) return names;
  const std::string prefix = keys::Inode(inode);
  for (auto it = reader.Scan(Family::kLinks, prefix, keys::After(prefix)); it->Valid(); it->Next())
    names.emplace(InodeId(keys::NumberAt(it->key(), 8)), it->key().substr(16));
  return names;
}

XattrMap StoredXattrs(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record) {
  XattrMap xattrs;
  if (record.xattrs() == 0) return xattrs;
  const std::string prefix = keys::Inode(inode);
  for (auto it = reader.Scan(Family::kXattrs, prefix, keys::After(prefix)); it->Valid(); it->Next())
    xattrs.emplace(it->key().substr(prefix.size()), it->value());
  return xattrs;
}

WantedTree::WantedTree(const MetaReader& live, const proto::StagingRecord& staging)
    : live_(live), volume_(staging.volume()), root_(RootOfVolume(volume_)) {
  if (staging.base() != 0) base_ = std::make_unique<SnapshotReader>(live, volume_, staging.base());
}

std::optional<proto::InodeRecord> WantedTree::InBase(InodeId inode) const {
  if (base_ == nullptr) return inode == root_ ? InodeRecordOf(live_, inode) : std::nullopt;
  auto record = InodeRecordOf(*base_, inode);
  if (record && record->nlink() == 0) record.reset();
  return record;
}

bool WantedTree::IsStaged(InodeId inode) const {
  return live_.Get(Family::kMeta, StagingKey(volume_, StagingTable::kInodes, keys::Inode(inode))).has_value();
}

InodeId WantedTree::Resolve(std::string_view key) const {
  const auto staged = live_.Get(Family::kMeta, StagingKey(volume_, StagingTable::kKeys, key));
  return staged ? InodeId(keys::NumberAt(*staged, 0)) : InodeOfImageKey(live_, volume_, key);
}

std::optional<WantedInode> WantedTree::Find(InodeId inode) const {
  const auto staged = LoadStagedInode(live_, volume_, inode);
  auto in_base = InBase(inode);
  WantedInode wanted;
  if (in_base) wanted.content = {base(), inode};
  if (!staged || !staged->has_image()) {
    if (!in_base) return std::nullopt;
    if (base_ != nullptr) wanted.names = StoredNames(*base_, inode, *in_base);
    wanted.record = *std::move(in_base);
    return wanted;
  }
  const proto::InodeImage& image = staged->image();
  if (image.removed()) return std::nullopt;
  CopyAttributes(image, &wanted.record);
  wanted.record.set_volume(volume_);
  if (ImageKeyOf(live_, inode, wanted.record) != image.key()) wanted.record.set_origin(image.key());
  for (const proto::ImageName& name : image.names())
    wanted.names.emplace(Resolve(name.parent()), name.name());
  if (!IsRegular(wanted.record)) return wanted;
  if (staged->content() != 0) wanted.content = {&live_, InodeId(staged->content())};
  const auto holder = staged->content() != 0 ? InodeRecordOf(live_, wanted.content.inode) : in_base;
  wanted.record.set_chunk_bytes(holder ? holder->chunk_bytes() : ChunkBytesIn(wanted.names.begin()->first));
  return wanted;
}

XattrMap WantedTree::Xattrs(InodeId inode) const {
  const auto staged = LoadStagedInode(live_, volume_, inode);
  if (!staged || !staged->has_image())
    return StoredXattrs(base_ != nullptr ? *base_ : live_, inode, *InBase(inode));
  XattrMap xattrs;
  for (const proto::ImageXattr& xattr : staged->image().xattrs()) xattrs.emplace(xattr.name(), xattr.value());
  return xattrs;
}

uint64_t WantedTree::ChunkBytesIn(InodeId directory) const {
  const auto policy = EffectivePolicy(live_, InodeExists(live_, directory) ? directory : root_);
  return policy.ok() ? policy->chunk_bytes() : DefaultPolicy().chunk_bytes();
}

}  // namespace cairn::master
