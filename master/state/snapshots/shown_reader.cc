#include "master/state/snapshots/shown_reader.h"

#include <map>
#include <utility>

#include "master/state/records.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

constexpr size_t kShownIdBytes = sizeof(uint64_t);
using ShownRows = std::map<std::string, std::string, std::less<>>;

InodeId LeadingInode(std::string_view key) { return InodeId(keys::NumberAt(key, 0)); }

bool IsShownKey(Family family, std::string_view key) {
  return IsVersioned(family) && key.size() >= kShownIdBytes && IsSnapshotInode(LeadingInode(key));
}

template <typename Record>
Record ParseShown(std::string_view value) {
  Record record;
  CAIRN_CHECK(record.ParseFromArray(value.data(), static_cast<int>(value.size())),
              "a stored metadata record cannot be parsed");
  return record;
}

// Translates the keys and values of one inode of a snapshot.
class ShownInodeView {
 public:
  ShownInodeView(const MetaReader& stored, ShownOrigin origin, Family family)
      : stored_(stored), origin_(std::move(origin)), family_(family), past_(stored, origin_.snapshot) {}

  std::optional<std::string> Get(std::string_view key) const {
    const auto value = past_.Get(family_, StoredKey(key));
    return value ? std::optional(ShownValue(*value)) : std::nullopt;
  }

  // The rows are not translated yet.
  std::unique_ptr<MetaIterator> Scan(std::string_view lower, std::string_view upper) const {
    const bool ends_within = upper.starts_with(lower.substr(0, kShownIdBytes));
    return past_.Scan(family_, StoredKey(lower),
                      ends_within ? StoredKey(upper) : keys::After(keys::Inode(origin_.inode)));
  }

  std::string ShownKey(std::string_view key) const {
    const uint64_t inode = Shown(origin_.inode.value());
    const std::string_view rest = key.substr(kShownIdBytes);
    if (family_ != Family::kLinks) return keys::Key(inode, rest);
    return keys::Key(inode, Shown(LeadingInode(rest).value()), rest.substr(kShownIdBytes));
  }

  std::string ShownValue(std::string_view value) const {
    switch (family_) {
      case Family::kInodes:
        return ShownRecord(ParseShown<proto::InodeRecord>(value));
      case Family::kDentries:
        return ShownEntry(ParseShown<proto::DentryRecord>(value));
      case Family::kDirIndex:
        return ShownEntry(ParseShown<proto::DirIndexRecord>(value));
      default:
        return std::string(value);
    }
  }

 private:
  uint64_t Shown(uint64_t inode) const {
    return ShownInode(stored_, origin_.snapshot.id(), InodeId(inode)).value();
  }

  std::string StoredKey(std::string_view key) const {
    const std::string_view rest = key.substr(kShownIdBytes);
    if (family_ != Family::kLinks || rest.size() < kShownIdBytes) return keys::Key(origin_.inode, rest);
    const auto directory = OriginOfShown(stored_, LeadingInode(rest));
    return keys::Key(origin_.inode, directory ? directory->inode : InodeId(), rest.substr(kShownIdBytes));
  }

  std::string ShownRecord(proto::InodeRecord record) const {
    const uint64_t volume = origin_.snapshot.volume();
    if (origin_.inode == RootOfVolume(volume)) {
      record.set_parent(SnapshotsDirectory(volume).value());
      record.set_name(origin_.snapshot.name());
    } else {
      record.set_parent(Shown(record.parent()));
    }
    return record.SerializeAsString();
  }

  template <typename Entry>
  std::string ShownEntry(Entry entry) const {
    entry.set_inode(Shown(entry.inode()));
    return entry.SerializeAsString();
  }

  const MetaReader& stored_;
  const ShownOrigin origin_;
  const Family family_;
  const SnapshotReader past_;
};

class ShownInodeIterator final : public MetaIterator {
 public:
  ShownInodeIterator(const MetaReader& stored, ShownOrigin origin, Family family, std::string_view lower,
                     std::string_view upper)
      : view_(stored, std::move(origin), family), rows_(view_.Scan(lower, upper)) {
    Translate();
  }

  bool Valid() const override { return rows_->Valid(); }
  void Next() override {
    rows_->Next();
    Translate();
  }
  std::string_view key() const override { return key_; }
  std::string_view value() const override { return value_; }

 private:
  void Translate() {
    if (!rows_->Valid()) return;
    key_ = view_.ShownKey(rows_->key());
    value_ = view_.ShownValue(rows_->value());
  }

  const ShownInodeView view_;
  const std::unique_ptr<MetaIterator> rows_;
  std::string key_, value_;
};

class ShownRowsIterator final : public MetaIterator {
 public:
  ShownRowsIterator(ShownRows rows, std::string_view lower, std::string_view upper) : rows_(std::move(rows)) {
    if (!upper.empty()) rows_.erase(rows_.lower_bound(upper), rows_.end());
    at_ = rows_.lower_bound(lower);
  }

  bool Valid() const override { return at_ != rows_.end(); }
  void Next() override { ++at_; }
  std::string_view key() const override { return at_->first; }
  std::string_view value() const override { return at_->second; }

 private:
  ShownRows rows_;
  ShownRows::const_iterator at_;
};

std::string ShownDentry(InodeId directory, uint64_t entry) {
  proto::DentryRecord dentry;
  dentry.set_inode(directory.value());
  dentry.set_type(proto::DIRECTORY);
  dentry.set_entry(entry);
  return dentry.SerializeAsString();
}

// It takes nothing from the volume's root, whose changes do not recall its leases.
proto::InodeRecord SnapshotsDirectoryRecord(const MetaReader& stored,
                                            const std::vector<proto::SnapshotRecord>& snapshots) {
  const proto::SnapshotRecord& newest = snapshots.back();
  proto::InodeRecord record;
  record.set_type(proto::DIRECTORY);
  record.set_mode(0555);
  record.set_size(snapshots.size());
  record.set_nlink(static_cast<uint32_t>(2 + snapshots.size()));
  record.set_volume(newest.volume());
  record.set_parent(RootOfVolume(newest.volume()).value());
  record.set_name(SnapshotsDirectoryName(stored, newest.volume()));
  // NFS clients notice a removal only if the time changes.
  proto::Time changed = newest.created();
  changed.set_nanos((changed.nanos() + record.nlink()) % 1'000'000'000);
  *record.mutable_atime() = *record.mutable_mtime() = *record.mutable_ctime() = changed;
  return record;
}

// What a real directory with the snapshots as its entries would have in `family`.
ShownRows SnapshotsDirectoryRows(const MetaReader& stored, Family family, InodeId directory) {
  if (!IsSnapshotsDirectory(directory)) return {};
  const uint64_t volume = directory.value() - kSnapshotsDirectoryBits;
  const std::vector<proto::SnapshotRecord> snapshots = ShownSnapshots(stored, volume);
  ShownRows rows;
  if (family == Family::kInodes && !snapshots.empty())
    rows[keys::Inode(directory)] = SnapshotsDirectoryRecord(stored, snapshots).SerializeAsString();
  if (family != Family::kDentries && family != Family::kDirIndex) return rows;
  for (const proto::SnapshotRecord& snapshot : snapshots) {
    const InodeId root = ShownInode(stored, snapshot.id(), RootOfVolume(volume));
    if (family == Family::kDentries) {
      rows[keys::Dentry(directory, snapshot.name())] = ShownDentry(root, snapshot.id());
      continue;
    }
    proto::DirIndexRecord entry;
    entry.set_name(snapshot.name());
    entry.set_inode(root.value());
    entry.set_type(proto::DIRECTORY);
    rows[keys::DirIndex(directory, snapshot.id())] = entry.SerializeAsString();
  }
  return rows;
}

std::optional<std::string> DentryOfSnapshotsDirectory(const MetaReader& stored, std::string_view key) {
  const InodeId root = LeadingInode(key);
  const std::string_view name = key.substr(kShownIdBytes);
  if (!MayNameSnapshots(name) || !MayHoldSnapshots(stored, root)) return std::nullopt;
  const uint64_t volume = root == kRootInode ? 0 : root.value();
  if (name != SnapshotsDirectoryName(stored, volume) || ShownSnapshots(stored, volume).empty())
    return std::nullopt;
  return ShownDentry(SnapshotsDirectory(volume), 0);
}

}  // namespace

std::optional<std::string> ShownReader::Get(Family family, std::string_view key) const {
  if (!IsShownKey(family, key)) {
    std::optional<std::string> value = stored_.Get(family, key);
    if (!value && family == Family::kDentries) value = DentryOfSnapshotsDirectory(stored_, key);
    return value;
  }
  if (auto origin = OriginOfShown(stored_, LeadingInode(key)))
    return ShownInodeView(stored_, *std::move(origin), family).Get(key);
  const ShownRows rows = SnapshotsDirectoryRows(stored_, family, LeadingInode(key));
  const auto row = rows.find(key);
  return row == rows.end() ? std::nullopt : std::optional(row->second);
}

std::unique_ptr<MetaIterator> ShownReader::Scan(Family family, std::string_view lower,
                                                std::string_view upper) const {
  if (!IsShownKey(family, lower)) return stored_.Scan(family, lower, upper);
  if (auto origin = OriginOfShown(stored_, LeadingInode(lower)))
    return std::make_unique<ShownInodeIterator>(stored_, *std::move(origin), family, lower, upper);
  return std::make_unique<ShownRowsIterator>(SnapshotsDirectoryRows(stored_, family, LeadingInode(lower)),
                                             lower, upper);
}

}  // namespace cairn::master
