#include "master/state/feed/feed_places.h"

#include <utility>

#include "master/state/keys.h"
#include "master/state/records.h"
#include "master/state/streams/wanted_tree.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxFeedAclBytes = 64u << 10;  // along one path
constexpr size_t kFeedStepBytes = 64;           // what reading a record or making a place counts for

bool EverybodyMayList(const proto::InodeRecord& directory) {
  return (directory.mode() & 0555) == 0555 && directory.access_acl().empty();
}

}  // namespace

proto::FeedGuard FeedGuardOf(const proto::InodeRecord& directory) {
  proto::FeedGuard guard;
  guard.set_mode(directory.mode());
  guard.set_uid(directory.uid());
  guard.set_gid(directory.gid());
  guard.set_access_acl(directory.access_acl());
  return guard;
}

std::string FeedVolumeName(const MetaReader& reader, uint64_t volume) {
  const auto record = VolumeById(reader, volume);
  return record ? "/" + record->name() : "/";
}

std::optional<proto::InodeRecord> FeedPlaces::Record(InodeId inode) const {
  const std::string key = keys::Inode(inode);
  const bool earlier = earlier_inodes_ != nullptr && earlier_inodes_->contains(key);
  const std::optional<std::string> value =
      earlier ? earlier_inodes_->at(key) : reader_.Get(Family::kInodes, key);
  proto::InodeRecord record;
  if (!value || !record.ParseFromString(*value)) return std::nullopt;
  return record;
}

std::optional<FeedPlace> FeedPlaces::OfName(InodeId directory, std::string_view name) {
  if (name.empty() || !Spend(kFeedStepBytes)) return std::nullopt;
  const auto [known, is_new] = directories_.try_emplace(directory);
  if (is_new) known->second = WalkUp(directory);
  std::optional<FeedPlace> place = known->second;
  if (!place) return std::nullopt;
  place->path.append("/").append(name);
  size_t bytes = place->path.size();
  for (const proto::FeedGuard& guard : place->guards) bytes += guard.ByteSizeLong();
  if (!Spend(bytes) || !Fits(place->path.size(), kMaxFeedPathBytes)) return std::nullopt;
  return place;
}

std::vector<FeedPlace> FeedPlaces::OfInode(InodeId inode, const proto::InodeRecord& record) {
  if (inode == kRootInode) return {FeedPlace()};
  if (!Spend(kFeedStepBytes) || (!IsDirectory(record) && !Fits(record.nlink(), kMaxFeedLinks))) return {};
  NameSet names = StoredNames(reader_, inode, record);
  if (IsVolumeRoot(inode, record)) names.emplace(kRootInode, record.name());
  std::vector<FeedPlace> places;
  for (const auto& [directory, name] : names) {
    if (auto place = OfName(directory, name)) places.push_back(*std::move(place));
  }
  return places;
}

std::optional<FeedPlace> FeedPlaces::WalkUp(InodeId directory) {
  FeedPlace place;
  size_t acl_bytes = 0;
  for (InodeId at = directory;;) {
    const auto record = Record(at);
    if (!record || record->nlink() == 0) return std::nullopt;
    acl_bytes += record->access_acl().size();
    if (!Spend(kFeedStepBytes + record->access_acl().size()) || !Fits(acl_bytes, kMaxFeedAclBytes) ||
        !Fits(place.path.size(), kMaxFeedPathBytes))
      return std::nullopt;
    if (!EverybodyMayList(*record)) {
      proto::FeedGuard& guard = *place.guards.Add() = FeedGuardOf(*record);
      guard.set_path_bytes(static_cast<uint32_t>(place.path.size()));  // from the end, for now
    }
    if (at == kRootInode) break;
    if (record->name().empty()) return std::nullopt;
    place.path.insert(0, "/" + record->name());
    at = InodeId(record->parent());
  }
  for (proto::FeedGuard& guard : place.guards)
    guard.set_path_bytes(static_cast<uint32_t>(place.path.size()) - guard.path_bytes());
  return place;
}

bool FeedPlaces::Spend(size_t bytes) {
  spent_bytes_ += bytes;
  return Fits(spent_bytes_, kBudgetBytes);
}

bool FeedPlaces::Fits(size_t amount, size_t limit) {
  if (amount > limit) overflowed_ = true;
  return amount <= limit;
}

}  // namespace cairn::master
