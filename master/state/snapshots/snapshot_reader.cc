#include "master/state/snapshots/snapshot_reader.h"

#include <algorithm>
#include <utility>

#include "master/state/records.h"

namespace cairn::master {
namespace {

template <typename Entry>
InodeId SubdirectoryOfEntry(const std::string& value) {
  Entry entry;
  CAIRN_CHECK(entry.ParseFromString(value), "a stored directory entry cannot be parsed");
  return InodeId(entry.type() == proto::DIRECTORY ? entry.inode() : 0);
}

// A row continues its key with 0x00, so the rows of "a" may sort above the bound "a\0" that includes "a".
std::string BoundOfKeptRows(Family family, std::string_view upper) {
  const bool two_numbers =
      family == Family::kDirIndex || family == Family::kLinks || family == Family::kInodeChunks;
  const size_t zero = upper.find('\0', (two_numbers ? 2 : 1) * sizeof(uint64_t));
  return zero == std::string_view::npos ? std::string(upper) : keys::Key(upper.substr(0, zero), '\1');
}

}  // namespace

// Merges the live keys with the kept ones, which win.
class SnapshotReader::Iterator final : public MetaIterator {
 public:
  Iterator(const SnapshotReader& reader, Family family, std::string_view lower, std::string_view upper)
      : reader_(reader), family_(family), lower_(lower) {
    if (!upper.empty() && upper <= lower) return;
    live_ = reader.live_.Scan(family, lower, upper);
    if (reader.snapshot_ != 0) {
      const std::string prefix = keys::Key(kKeptValuePrefix, static_cast<char>(family));
      const std::string end = upper.empty() ? keys::After(prefix) : prefix + BoundOfKeptRows(family, upper);
      rows_ = reader.live_.Scan(Family::kMeta, prefix + lower_, end);
      FindKept();
    }
    Advance();
  }

  bool Valid() const override { return value_.has_value(); }
  void Next() override { Advance(); }
  std::string_view key() const override { return key_; }
  std::string_view value() const override { return *value_; }

 private:
  // Moves rows_ to the version that counts for the next key above key_.
  void FindKept() {
    for (; rows_->Valid(); rows_->Next()) {
      kept_ = KeptKey::OfValueRow(rows_->key());
      if (!kept_) continue;
      if (kept_->snapshot >= reader_.snapshot_ && kept_->key > key_ && kept_->key >= lower_) return;
    }
    kept_.reset();
  }

  void Advance() {
    while (kept_ || live_->Valid()) {
      if (kept_ && (!live_->Valid() || kept_->key <= live_->key())) {
        key_ = kept_->key;
        value_ = DecodeKept(rows_->value());
        FindKept();
      } else {
        key_ = live_->key();
        value_ = live_->value();
      }
      if (live_->Valid() && live_->key() == key_) live_->Next();
      if (value_ && reader_.Shows(family_, key_, *value_)) return;
    }
    value_.reset();
  }

  const SnapshotReader& reader_;
  const Family family_;
  const std::string lower_;
  std::unique_ptr<MetaIterator> live_, rows_;
  std::optional<KeptKey> kept_;  // where rows_ stands
  std::string key_;
  std::optional<std::string> value_;
};

std::optional<std::string> SnapshotReader::Get(Family family, std::string_view key) const {
  if (!IsVersioned(family)) return live_.Get(family, key);
  std::optional<std::string> value = ValueAtSnapshot(live_, family, key, snapshot_);
  if (value && !Shows(family, key, *value)) value.reset();
  return value;
}

std::unique_ptr<MetaIterator> SnapshotReader::Scan(Family family, std::string_view lower,
                                                   std::string_view upper) const {
  if (!IsVersioned(family)) return live_.Scan(family, lower, upper);
  std::string first(lower);
  if (lower.size() >= sizeof(uint64_t) && keys::NumberAt(lower, 0) != UINT64_MAX) {
    const Owner owner = OwnerOf(InodeId(keys::NumberAt(lower, 0)));
    if (!owner.shown || (family == Family::kDirIndex && owner.last_entry == 0)) {
      first = keys::Key(owner.inode.value() + 1);
    } else if (family == Family::kDirIndex) {
      // Entry numbers descend, so this skips all entries made after the snapshot.
      first = std::max(first, keys::DirIndex(owner.inode, owner.last_entry));
    }
  }
  return std::make_unique<Iterator>(*this, family, first, upper);
}

SnapshotReader::Owner SnapshotReader::ParseOwner(InodeId inode, const std::string& value) const {
  proto::InodeRecord record;
  CAIRN_CHECK(record.ParseFromString(value), "a stored inode cannot be parsed");
  return {inode, record.nlink() > 0 && record.volume() == volume_, record.last_entry()};
}

SnapshotReader::Owner SnapshotReader::OwnerOf(InodeId inode) const {
  if (snapshot_ == 0 || last_owner_.inode != inode) {
    const auto value = ValueAtSnapshot(live_, Family::kInodes, keys::Inode(inode), snapshot_);
    last_owner_ = value ? ParseOwner(inode, *value) : Owner{inode};
  }
  return last_owner_;
}

bool SnapshotReader::Shows(Family family, std::string_view key, const std::string& value) const {
  const InodeId inode(keys::NumberAt(key, 0));
  if (family == Family::kInodes) return ParseOwner(inode, value).shown;
  if (!OwnerOf(inode).shown) return false;
  if (inode != kRootInode || (family != Family::kDentries && family != Family::kDirIndex)) return true;
  // A directory in "/" may be another volume, perhaps one that was removed since.
  const InodeId directory = family == Family::kDentries ? SubdirectoryOfEntry<proto::DentryRecord>(value)
                                                        : SubdirectoryOfEntry<proto::DirIndexRecord>(value);
  return !directory || Get(Family::kInodes, keys::Inode(directory)).has_value();
}

}  // namespace cairn::master
