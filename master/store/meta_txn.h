// Changes on top of a reader, with read-your-writes: Get and Scan see the base with the changes merged in.
// Savepoints nest; rolling back to one undoes every change since it was set, so that a command that failed
// leaves no trace. Thread-safety: one thread at a time. An iterator is invalidated by any change of the
// transaction.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "master/store/meta_store.h"
#include "master/store/new_keys.h"
#include "master/store/read_cache.h"

namespace cairn::master {

class MetaTxn final : public MetaReader {
 public:
  // nullopt: the key is deleted.
  using Changes = std::map<std::string, std::optional<std::string>, std::less<>>;

  class Observer {
   public:
    virtual ~Observer() = default;
    // Called by Put and Delete, not by a rollback. It may change other keys.
    virtual void BeforeChange(Family family, std::string_view key, const std::optional<std::string>& after) = 0;
  };

  // cache_bytes: of keys and values of the base that are kept, also from one commit to the next; only for the
  // one transaction through which everything is committed, because what others commit would not be seen. 0:
  // nothing is kept.
  explicit MetaTxn(std::unique_ptr<MetaReader> base, size_t cache_bytes = 0);
  MetaTxn(const MetaTxn&) = delete;
  MetaTxn& operator=(const MetaTxn&) = delete;

  std::optional<std::string> Get(Family family, std::string_view key) const override;
  std::unique_ptr<MetaIterator> Scan(Family family, std::string_view lower,
                                     std::string_view upper) const override;
  Status status() const override { return base_->status(); }

  // `value`: any kind of string; one that is given up is not copied.
  template <typename Value>
  void Put(Family family, std::string_view key, Value&& value) {
    Change(family, key, std::string(std::forward<Value>(value)));
  }
  void Delete(Family family, std::string_view key);
  void set_observer(Observer* observer) { observer_ = observer; }  // null: none

  void SetSavepoint();
  // Undoes what was done since the newest savepoint, and removes it. Precondition: there is one.
  void RollbackToSavepoint();
  // Keeps what was done since the newest savepoint, and removes it. Precondition: there is one.
  void DropSavepoint();
  // The keys written since the newest savepoint, with the values that they had then. Precondition: there is one.
  Changes ValuesAtSavepoint(Family family) const;

  // Whoever calls this knows that the store has no such key: it will not be looked for there. Only the last such key is remembered.
  void NoteAbsent(Family family, std::string_view key);
  // For families whose keys are numbers that are given out in order. Looks whether the store has none from `key` on; if so, keys behind the
  // last one committed are never looked for there. Does nothing without a cache.
  void ExpectNoneFrom(Family family, std::string_view key);
  // The same for Family::kDentries, whose keys come in any order: of those from `key` on hardly any is looked for that was never committed.
  void ExpectNoNamesFrom(std::string_view key);

  // For a log that is slow to commit. SetAside leaves the transaction empty, but still reading the changes so far. CommitAside runs
  // `commit` with just those as its changes; what was changed since is back afterwards. Precondition: no savepoint.
  void SetAside();
  Status CommitAside(const std::function<Status()>& commit);
  // Undoes SetAside: both sets of changes are one again.
  void TakeBack();
  // Grows with every Get or Scan that may have seen a change which is not committed.
  uint64_t uncommitted_reads() const { return uncommitted_reads_; }
  // Grows with every key that is read, scanned or changed, also if that is rolled back.
  uint64_t keys_touched() const { return keys_touched_; }

  // Forgets all changes and savepoints.
  void Clear();
  // As Clear: the store has made the changes part of the base.
  void Committed();
  bool empty() const { return change_count_ == 0; }
  size_t change_count() const { return change_count_; }  // keys changed
  size_t change_bytes() const { return change_bytes_; }  // of keys and values, roughly
  const Changes& changes(Family family) const { return changes_[static_cast<size_t>(family)]; }

 private:
  struct Batch {
    std::array<Changes, kFamilyCount> changes;
    size_t count = 0;
    size_t bytes = 0;
  };
  struct Undo {
    Family family;
    Changes::iterator change;
    bool was_changed;                       // false: the key was not in changes_ before
    std::optional<std::string> old_change;  // its former entry there
  };
  void Change(Family family, std::string_view key, std::optional<std::string> value);
  std::optional<std::string> GetBase(Family family, std::string_view key) const;
  std::unique_ptr<MetaIterator> ScanBase(Family family, std::string_view lower, std::string_view upper) const;
  bool HasNoneFrom(Family family, std::string_view key) const;
  void KeepChanges(Family family);
  void SwapChanges(Batch& other);

  const std::unique_ptr<MetaReader> base_;
  Observer* observer_ = nullptr;
  mutable ReadCache cache_;
  std::optional<std::pair<Family, std::string>> absent_;  // from the base
  std::array<std::string, kFamilyCount> ends_;  // the base has no key from there on; empty: not known
  std::optional<NewKeys> new_names_;
  std::array<Changes, kFamilyCount> changes_;
  Batch aside_;
  mutable uint64_t uncommitted_reads_ = 0;
  mutable uint64_t keys_touched_ = 0;
  std::vector<Undo> undo_;
  std::vector<size_t> savepoints_;  // sizes of undo_
  size_t change_count_ = 0;
  size_t change_bytes_ = 0;
};

}  // namespace cairn::master
