#include "master/store/meta_txn.h"

#include <utility>

#include "common/check.h"

namespace cairn::master {
namespace {

// Written with nearly every change, and looked at again hardly ever: kept they would displace what is.
constexpr bool IsReadAgain(Family family) {
  return family != Family::kResults && family != Family::kServerChunks && family != Family::kChunkLists &&
         family != Family::kSessionRefs && family != Family::kDirIndex;
}

// Families of which each removal of a file scans a range that is empty or nearly so. An iterator of RocksDB costs as much as ten reads,
// so keys that begin with the same so many bytes are kept together, as a group.
constexpr size_t GroupBytes(Family family) {
  if (family == Family::kInodeChunks) return 8;  // an inode
  if (family == Family::kHolds) return 7;        // 256 of them: few are held
  return 0;
}
// Of its keys and values, each with a byte for its length in front. Of a larger group only that is kept.
constexpr size_t kMaxGroupBytes = 255;

uint8_t KeysOf(Family family) { return static_cast<uint8_t>(family); }
uint8_t GroupsOf(Family family) { return static_cast<uint8_t>(kFamilyCount + KeysOf(family)); }

// False: the group is too large with it.
bool AddToGroup(std::string_view key, std::string_view value, std::string* group) {
  if (group->size() + 2 + key.size() + value.size() > kMaxGroupBytes) return false;
  for (const std::string_view part : {key, value}) {
    group->push_back(static_cast<char>(part.size()));
    group->append(part);
  }
  return true;
}

std::optional<std::string> ReadGroup(MetaIterator& it) {
  std::string group;
  for (; it.Valid(); it.Next()) {
    if (!AddToGroup(it.key(), it.value(), &group)) return std::nullopt;
  }
  return group;
}

class GroupIterator final : public MetaIterator {
 public:
  GroupIterator(std::string group, std::string_view lower, std::string_view upper) : group_(std::move(group)), rest_(group_), upper_(upper) {
    do Next();
    while (valid_ && key_ < lower);
  }

  bool Valid() const override { return valid_; }
  void Next() override {
    valid_ = !rest_.empty();
    if (!valid_) return;
    key_ = TakePart();
    value_ = TakePart();
    valid_ = key_ < upper_;
  }
  std::string_view key() const override { return key_; }
  std::string_view value() const override { return value_; }

 private:
  std::string_view TakePart() {
    const std::string_view part = rest_.substr(1, static_cast<uint8_t>(rest_.front()));
    rest_.remove_prefix(1 + part.size());
    return part;
  }

  const std::string group_;
  std::string_view rest_;
  const std::string upper_;
  std::string_view key_, value_;
  bool valid_ = false;
};

class CountingIterator final : public MetaIterator {
 public:
  CountingIterator(std::unique_ptr<MetaIterator> base, uint64_t* count) : base_(std::move(base)), count_(count) { ++*count_; }

  bool Valid() const override { return base_->Valid(); }
  void Next() override {
    ++*count_;
    base_->Next();
  }
  std::string_view key() const override { return base_->key(); }
  std::string_view value() const override { return base_->value(); }

 private:
  const std::unique_ptr<MetaIterator> base_;
  uint64_t* const count_;
};

size_t BytesOf(const std::optional<std::string>& change) { return change ? change->size() : 0; }

// The base with the changes of the transaction on top; where both have a key, the change wins.
class MergedIterator final : public MetaIterator {
 public:
  MergedIterator(std::unique_ptr<MetaIterator> base, MetaTxn::Changes::const_iterator change,
                 MetaTxn::Changes::const_iterator end)
      : base_(std::move(base)), change_(change), end_(end) {
    Settle();
  }

  bool Valid() const override { return change_ != end_ || base_->Valid(); }
  void Next() override {
    if (on_change_) {
      if (base_->Valid() && base_->key() == change_->first) base_->Next();
      ++change_;
    } else {
      base_->Next();
    }
    Settle();
  }
  std::string_view key() const override {
    return on_change_ ? std::string_view(change_->first) : base_->key();
  }
  std::string_view value() const override {
    return on_change_ ? std::string_view(*change_->second) : base_->value();
  }

 private:
  // Moves to the smaller of both keys, over keys that the transaction deleted.
  void Settle() {
    for (;;) {
      on_change_ = change_ != end_ && (!base_->Valid() || change_->first <= base_->key());
      if (!on_change_ || change_->second.has_value()) return;
      if (base_->Valid() && base_->key() == change_->first) base_->Next();
      ++change_;
    }
  }

  const std::unique_ptr<MetaIterator> base_;
  MetaTxn::Changes::const_iterator change_;
  const MetaTxn::Changes::const_iterator end_;
  bool on_change_ = false;
};

}  // namespace

MetaTxn::MetaTxn(std::unique_ptr<MetaReader> base, size_t cache_bytes)
    : base_(std::move(base)), cache_(cache_bytes) {
  CAIRN_CHECK(base_ != nullptr, "a transaction needs a reader to build on");
}

std::optional<std::string> MetaTxn::Get(Family family, std::string_view key) const {
  ++keys_touched_;
  const Changes& changes = changes_[static_cast<size_t>(family)];
  if (auto it = changes.find(key); it != changes.end()) {
    ++uncommitted_reads_;
    return it->second;
  }
  return GetBase(family, key);
}

std::optional<std::string> MetaTxn::GetBase(Family family, std::string_view key) const {
  const Changes& aside = aside_.changes[static_cast<size_t>(family)];
  if (auto it = aside.find(key); it != aside.end()) {
    ++uncommitted_reads_;
    return it->second;
  }
  if (const std::string& end = ends_[static_cast<size_t>(family)]; !end.empty() && key >= end) return std::nullopt;
  if (absent_ && absent_->first == family && absent_->second == key) return std::nullopt;
  if (family == Family::kDentries && new_names_ && new_names_->Never(key)) return std::nullopt;
  if (!IsReadAgain(family)) return base_->Get(family, key);
  std::optional<std::string> value;
  if (cache_.Find(KeysOf(family), key, &value)) return value;
  value = base_->Get(family, key);
  // After an error nothing is known about the key.
  if (value || base_->status().ok()) cache_.Keep(KeysOf(family), key, value);
  return value;
}

void MetaTxn::NoteAbsent(Family family, std::string_view key) { absent_.emplace(family, key); }

bool MetaTxn::HasNoneFrom(Family family, std::string_view key) const {
  return cache_.enabled() && !base_->Scan(family, key, "")->Valid() && base_->status().ok();
}

void MetaTxn::ExpectNoneFrom(Family family, std::string_view key) {
  if (HasNoneFrom(family, key)) ends_[static_cast<size_t>(family)] = key;
}

void MetaTxn::ExpectNoNamesFrom(std::string_view key) {
  if (HasNoneFrom(Family::kDentries, key)) new_names_.emplace(key, cache_.bytes() / 16);
}

std::unique_ptr<MetaIterator> MetaTxn::ScanBase(Family family, std::string_view lower, std::string_view upper) const {
  const size_t bytes = cache_.enabled() ? GroupBytes(family) : 0;
  if (bytes == 0 || lower.size() < bytes || upper.empty()) return base_->Scan(family, lower, upper);
  const std::string_view prefix = lower.substr(0, bytes);
  const std::string behind = KeyAfter(prefix);
  if (behind.empty() || upper > behind) return base_->Scan(family, lower, upper);
  std::optional<std::string> group;
  if (!cache_.Find(GroupsOf(family), prefix, &group)) {
    // Whoever starts inside a file must not pay for the deleted keys elsewhere in it.
    if (family == Family::kInodeChunks && lower.find_first_not_of('\0', bytes) != std::string_view::npos) return base_->Scan(family, lower, upper);
    group = ReadGroup(*base_->Scan(family, prefix, behind));
    if (base_->status().ok()) cache_.Keep(GroupsOf(family), prefix, group);
  }
  return group ? std::make_unique<GroupIterator>(*std::move(group), lower, upper) : base_->Scan(family, lower, upper);
}

std::unique_ptr<MetaIterator> MetaTxn::Scan(Family family, std::string_view lower,
                                            std::string_view upper) const {
  auto merged = ScanBase(family, lower, upper);
  if (!upper.empty() && upper <= lower) return merged;
  for (const Changes* layer : {&aside_.changes[static_cast<size_t>(family)], &changes(family)}) {
    const auto first = layer->lower_bound(lower), end = upper.empty() ? layer->end() : layer->lower_bound(upper);
    if (first == end) continue;
    ++uncommitted_reads_;
    merged = std::make_unique<MergedIterator>(std::move(merged), first, end);
  }
  return std::make_unique<CountingIterator>(std::move(merged), &keys_touched_);
}

void MetaTxn::SwapChanges(Batch& other) {
  CAIRN_CHECK(savepoints_.empty(), "a batch ends inside a savepoint");
  changes_.swap(other.changes);
  std::swap(change_count_, other.count);
  std::swap(change_bytes_, other.bytes);
}

void MetaTxn::SetAside() {
  CAIRN_CHECK(aside_.count == 0, "a batch is set aside already");
  SwapChanges(aside_);
}

Status MetaTxn::CommitAside(const std::function<Status()>& commit) {
  Batch later;
  SwapChanges(later);
  SwapChanges(aside_);
  Status status = commit();
  SwapChanges(aside_);  // what a failed commit left
  SwapChanges(later);
  return status;
}

void MetaTxn::TakeBack() {
  CAIRN_CHECK(savepoints_.empty(), "a batch is taken back inside a savepoint");
  Batch earlier = std::exchange(aside_, {});
  for (size_t i = 0; i < kFamilyCount; ++i) {
    changes_[i].merge(earlier.changes[i]);  // leaves the keys that were changed again
    earlier.count -= earlier.changes[i].size();
    for (const auto& [key, value] : earlier.changes[i]) earlier.bytes -= key.size() + BytesOf(value);
  }
  change_count_ += earlier.count;
  change_bytes_ += earlier.bytes;
}

void MetaTxn::Delete(Family family, std::string_view key) { Change(family, key, std::nullopt); }

void MetaTxn::Change(Family family, std::string_view key, std::optional<std::string> value) {
  ++keys_touched_;
  if (observer_ != nullptr) observer_->BeforeChange(family, key, value);
  Changes& changes = changes_[static_cast<size_t>(family)];
  auto it = changes.lower_bound(key);
  const bool was_changed = it != changes.end() && it->first == key;
  if (!was_changed) {
    it = changes.emplace_hint(it, std::string(key), std::nullopt);
    ++change_count_;
    change_bytes_ += key.size();
  }
  change_bytes_ += BytesOf(value);
  change_bytes_ -= BytesOf(it->second);
  std::swap(it->second, value);
  if (!savepoints_.empty()) undo_.push_back({family, it, was_changed, std::move(value)});
}

void MetaTxn::SetSavepoint() { savepoints_.push_back(undo_.size()); }

void MetaTxn::RollbackToSavepoint() {
  CAIRN_CHECK(!savepoints_.empty(), "no savepoint to roll back to");
  while (undo_.size() > savepoints_.back()) {
    Undo& undo = undo_.back();
    Changes& changes = changes_[static_cast<size_t>(undo.family)];
    const auto it = undo.change;
    change_bytes_ -= BytesOf(it->second);
    if (undo.was_changed) {
      change_bytes_ += BytesOf(undo.old_change);
      it->second = std::move(undo.old_change);
    } else {
      change_bytes_ -= it->first.size();
      --change_count_;
      changes.erase(it);
    }
    undo_.pop_back();
  }
  savepoints_.pop_back();
}

void MetaTxn::DropSavepoint() {
  CAIRN_CHECK(!savepoints_.empty(), "no savepoint to drop");
  savepoints_.pop_back();
  if (savepoints_.empty()) undo_.clear();
}

MetaTxn::Changes MetaTxn::ValuesAtSavepoint(Family family) const {
  CAIRN_CHECK(!savepoints_.empty(), "no savepoint to look back to");
  Changes values;
  for (size_t i = savepoints_.back(); i < undo_.size(); ++i) {
    const Undo& undo = undo_[i];
    const std::string& key = undo.change->first;
    if (undo.family == family && !values.contains(key))
      values.emplace(key, undo.was_changed ? undo.old_change : GetBase(family, key));
  }
  return values;
}

void MetaTxn::KeepChanges(Family family) {
  std::string& end = ends_[static_cast<size_t>(family)];
  for (const auto& [key, value] : changes(family)) {
    if (IsReadAgain(family)) cache_.Keep(KeysOf(family), key, value);
    if (family == Family::kDentries && new_names_ && value) new_names_->Add(key);
    if (GroupBytes(family) != 0) {
      // The first chunk of a new file is all that its group has.
      const std::string_view prefix = std::string_view(key).substr(0, GroupBytes(family));
      std::string group;
      if (value && !end.empty() && prefix >= end && AddToGroup(key, *value, &group)) {
        cache_.Keep(GroupsOf(family), prefix, group);
      } else {
        cache_.Forget(GroupsOf(family), prefix);
      }
    }
    if (!end.empty() && key >= end) end.assign(key).push_back('\0');
  }
}

void MetaTxn::Committed() {
  if (absent_ && changes(absent_->first).contains(absent_->second)) absent_.reset();
  if (cache_.enabled()) {
    for (size_t i = 0; i < kFamilyCount; ++i) {
      const Family family = static_cast<Family>(i);
      if (!IsReadAgain(family)) continue;
      for (const auto& [key, value] : changes(family)) cache_.Prefetch(KeysOf(family), key);
    }
    for (size_t i = 0; i < kFamilyCount; ++i) KeepChanges(static_cast<Family>(i));
  }
  Clear();
}

void MetaTxn::Clear() {
  for (Changes& changes : changes_) changes.clear();
  undo_.clear();
  savepoints_.clear();
  change_count_ = 0;
  change_bytes_ = 0;
}

}  // namespace cairn::master
