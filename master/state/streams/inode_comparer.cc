#include "master/state/streams/inode_comparer.h"

#include <algorithm>

#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/alterations.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/origins.h"

namespace cairn::master {
namespace {

constexpr int kMostChangedRanges = 1024;
constexpr int kMostChangedPaths = 1000;
constexpr size_t kMostChangedPathBytes = 8192;

// What chmod, chown, touch and setfacl set, and what never changes.
proto::InodeImage SettableAttributes(const proto::InodeRecord& record) {
  proto::InodeImage image;
  image.set_type(record.type());
  image.set_mode(record.mode());
  image.set_uid(record.uid());
  image.set_gid(record.gid());
  image.set_rdev(record.rdev());
  *image.mutable_mtime() = record.mtime();
  image.set_symlink_target(record.symlink_target());
  image.set_access_acl(record.access_acl());
  image.set_default_acl(record.default_acl());
  return image;
}

proto::InodeImage ImageOfRecord(const proto::InodeRecord& record) {
  proto::InodeImage image = SettableAttributes(record);
  if (IsRegular(record)) image.set_size(record.size());
  *image.mutable_atime() = record.atime();
  *image.mutable_ctime() = record.ctime();
  *image.mutable_btime() = record.btime();
  return image;
}

template <typename Message>
bool SameEncoding(const Message& a, const Message& b) {
  return a.SerializeAsString() == b.SerializeAsString();
}

}  // namespace

InodeComparer::InodeComparer(const MetaReader& live, uint64_t volume, const proto::ChangesRequest& request)
    : live_(live),
      volume_(volume),
      root_(RootOfVolume(volume)),
      paths_(request.paths()),
      with_altered_(request.with_altered()),
      from_{request.from(), {live, volume, request.from()}, {}},
      to_{request.to(), {live, volume, request.to()}, {}} {
  if (request.from() != 0) between_ = SnapshotsInSpan(live, {volume, request.from(), request.to()});
  for (const proto::FileRange& range : request.resend()) {
    if (range.key().size() == kImageKeyBytes)
      resend_[InodeOfImageKey(live, volume, range.key())].emplace_back(range.begin(), range.end());
  }
}

std::vector<InodeId> InodeComparer::AlteredAfter(InodeId after, size_t limit) const {
  if (!with_altered_) return {};
  std::vector<InodeId> inodes = AlteredInodes(live_, volume_, after, limit);
  for (auto it = resend_.upper_bound(after); it != resend_.end(); ++it) inodes.push_back(it->first);
  return inodes;
}

InodeComparer::Outcome InodeComparer::Compare(InodeId inode, uint64_t first_slot) {
  const Version before = from_.snapshot == 0 ? Version() : Read(from_, inode);
  const Version after = Read(to_, inode);
  if (!before.exists() && !after.exists()) return {};
  proto::InodeChange change;
  if (after.exists() && IsRegular(after.record)) {
    if (const uint64_t next = CompareContent(inode, first_slot, before, after, &change))
      return {.next_slot = next};
  }
  if (before.exists() && after.exists()) {
    if (with_altered_ && IsRegular(after.record))
      AddAlteredRanges(inode, before.record.chunk_bytes(), &change);
    change.set_attributes_changed(
        before.xattrs != after.xattrs ||
        !SameEncoding(SettableAttributes(before.record), SettableAttributes(after.record)));
    if (!change.content_changed() && !change.attributes_changed() && before.names == after.names &&
        SameEncoding(before.record.ctime(), after.record.ctime()))
      return {};
  }
  if (before.exists()) change.set_old_inode(ShownInode(live_, from_.snapshot, inode).value());
  if (after.exists()) {
    change.set_new_inode(ShownInode(live_, to_.snapshot, inode).value());
    *change.mutable_image() = ImageOfRecord(after.record);
  }
  const proto::InodeRecord& record = after.exists() ? after.record : before.record;
  change.set_type(record.type());
  change.mutable_image()->set_key(ImageKeyOf(live_, inode, record));
  change.mutable_image()->set_removed(!after.exists());
  if (paths_) {
    AddPaths(before, after, &change);
  } else {
    AddNamesAndXattrs(after, change.mutable_image());
  }
  return {.change = std::move(change)};
}

InodeComparer::Version InodeComparer::Read(const Side& side, InodeId inode) {
  Version version;
  version.record = InodeRecordOf(side.reader, inode).value_or(proto::InodeRecord());
  version.names = StoredNames(side.reader, inode, version.record);
  version.xattrs = StoredXattrs(side.reader, inode, version.record);
  reads_ += 1 + version.names.size() + version.xattrs.size();
  return version;
}

const proto::InodeRecord& InodeComparer::DirectoryIn(Side& side, InodeId directory) {
  const auto [known, added] = side.directories.try_emplace(directory);
  if (added) {
    known->second = InodeRecordOf(side.reader, directory).value_or(proto::InodeRecord());
    ++reads_;
  }
  return known->second;
}

uint64_t InodeComparer::CompareContent(InodeId inode, uint64_t first_slot, const Version& before,
                                       const Version& after, proto::InodeChange* change) {
  const bool resized = before.record.size() != after.record.size();
  if (before.record.chunk_bytes() != after.record.chunk_bytes()) {  // also if the file is new
    change->set_content_changed(resized || after.record.size() != 0);
    return 0;
  }
  if (const uint64_t next = AddDifferingSlots(inode, first_slot, after.record.chunk_bytes(), change))
    return next;
  if (resized && change->ranges().empty()) change->add_ranges();  // none would mean the whole file
  change->set_content_changed(!change->ranges().empty());
  return 0;
}

uint64_t InodeComparer::AddDifferingSlots(InodeId inode, uint64_t first_slot, uint64_t chunk_bytes,
                                          proto::InodeChange* change) {
  const std::vector<uint64_t> slots = ChangedSlots(live_, between_, inode, first_slot, kMostChangedRanges);
  reads_ += between_.size() + 2 * slots.size();
  for (const uint64_t index : slots) {
    const bool rest = std::ssize(slots) == kMostChangedRanges && index == slots.back();
    if (rest && change->ranges().empty()) return index;
    if (!rest && ChunkAtIndex(from_.reader, inode, index) == ChunkAtIndex(to_.reader, inode, index)) continue;
    proto::InodeChange::Range* range = change->add_ranges();
    range->set_begin(index * chunk_bytes);
    range->set_end(rest ? UINT64_MAX : range->begin() + chunk_bytes);
  }
  return 0;
}

void InodeComparer::AddAlteredRanges(InodeId inode, uint64_t chunk_bytes, proto::InodeChange* change) {
  ByteRanges ranges;
  for (const uint64_t index : AlteredSlots(live_, volume_, from_.snapshot, inode, kMostChangedRanges))
    ranges.emplace_back(index * chunk_bytes, (index + 1) * chunk_bytes);
  reads_ += 1 + ranges.size();
  if (std::ssize(ranges) == kMostChangedRanges) ranges.back().second = UINT64_MAX;
  if (const auto asked = resend_.find(inode); asked != resend_.end())
    ranges.insert(ranges.end(), asked->second.begin(), asked->second.end());
  if (ranges.empty()) return;
  change->set_base_altered(true);
  if (change->content_changed() && change->ranges().empty()) return;  // the whole file
  change->set_content_changed(true);
  for (const auto& range : change->ranges()) ranges.emplace_back(range.begin(), range.end());
  std::ranges::sort(ranges);
  change->clear_ranges();
  proto::InodeChange::Range* last = nullptr;
  for (const auto& [begin, end] : ranges) {
    if (last == nullptr || begin > last->end()) {
      last = change->add_ranges();
      last->set_begin(begin);
    }
    last->set_end(std::max(last->end(), end));
  }
}

void InodeComparer::AddNamesAndXattrs(const Version& version, proto::InodeImage* image) {
  for (const auto& [directory, name] : version.names) {
    proto::ImageName* added = image->add_names();
    added->set_parent(ImageKeyOf(live_, directory, DirectoryIn(to_, directory)));
    added->set_name(name);
  }
  for (const auto& [name, value] : version.xattrs) {
    proto::ImageXattr* added = image->add_xattrs();
    added->set_name(name);
    added->set_value(value);
  }
}

void InodeComparer::AddPaths(const Version& before, const Version& after, proto::InodeChange* change) {
  for (const auto& name : before.names) {
    if (!after.names.contains(name) && change->removed_paths_size() < kMostChangedPaths)
      change->add_removed_paths(PathIn(from_, name));
  }
  for (const auto& name : after.names) {
    if (!before.names.contains(name) && change->added_paths_size() < kMostChangedPaths)
      change->add_added_paths(PathIn(to_, name));
  }
  const NameSet& names = after.exists() ? after.names : before.names;
  change->set_path(names.empty() ? "." : PathIn(after.exists() ? to_ : from_, *names.begin()));
}

std::string InodeComparer::PathIn(Side& side, const NameSet::value_type& name) {
  std::string path = name.second;
  for (InodeId at = name.first; at != root_;) {
    if (!at || path.size() > kMostChangedPathBytes) return "(far below)/" + path;
    const proto::InodeRecord& directory = DirectoryIn(side, at);
    path.insert(0, directory.name() + '/');
    at = InodeId(directory.parent());
  }
  return path;
}

}  // namespace cairn::master
