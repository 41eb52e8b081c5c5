// A map that keeps its entries in order of use. The owner decides what the bound is and when to evict:
//
//   cache.Put(key, value);
//   while (cache.size() > limit) cache.PopOldest();
//
// Pointers to values stay valid until their entry is removed. Iteration runs from the oldest entry on.
//
// Thread-safety: none; the owner locks.
#pragma once

#include <cstddef>
#include <functional>
#include <list>
#include <unordered_map>
#include <utility>
#include <variant>

namespace cairn {

template <typename Key, typename Value = std::monostate, typename Hash = std::hash<Key>>
class Lru {
 public:
  using Entry = std::pair<const Key, Value>;

  Lru() = default;
  Lru(Lru&&) noexcept = default;
  Lru& operator=(Lru&&) noexcept = default;
  Lru(const Lru&) = delete;  // the index would point into the original
  Lru& operator=(const Lru&) = delete;
  ~Lru() = default;

  // Null if absent. Leaves the order as it is.
  Value* Peek(const Key& key) {
    const auto found = index_.find(key);
    return found == index_.end() ? nullptr : &found->second->second;
  }
  const Value* Peek(const Key& key) const {
    const auto found = index_.find(key);
    return found == index_.end() ? nullptr : &found->second->second;
  }
  // Null if absent. Makes the entry the newest.
  Value* Touch(const Key& key) { return MoveBefore(entries_.end(), key); }
  // Null if absent. Makes the entry the oldest.
  Value* Demote(const Key& key) { return MoveBefore(entries_.begin(), key); }

  // Inserts or replaces, as the newest entry.
  Value& Put(const Key& key, Value value = Value()) {
    if (Value* present = Touch(key)) return *present = std::move(value);
    index_.emplace(key, entries_.emplace(entries_.end(), key, std::move(value)));
    return entries_.back().second;
  }
  // False if absent.
  bool Erase(const Key& key) {
    const auto found = index_.find(key);
    if (found == index_.end()) return false;
    const auto position = found->second;
    index_.erase(found);
    entries_.erase(position);
    return true;
  }
  // Precondition: not empty.
  Entry PopOldest() {
    Entry oldest = std::move(entries_.front());
    Erase(oldest.first);
    return oldest;
  }
  void Clear() {
    index_.clear();
    entries_.clear();
  }

  bool contains(const Key& key) const { return index_.contains(key); }
  size_t size() const { return entries_.size(); }
  bool empty() const { return entries_.empty(); }
  auto begin() { return entries_.begin(); }
  auto end() { return entries_.end(); }
  auto begin() const { return entries_.begin(); }
  auto end() const { return entries_.end(); }

 private:
  using Position = typename std::list<Entry>::iterator;

  Value* MoveBefore(Position position, const Key& key) {
    const auto found = index_.find(key);
    if (found == index_.end()) return nullptr;
    entries_.splice(position, entries_, found->second);
    return &found->second->second;
  }

  std::list<Entry> entries_;
  std::unordered_map<Key, Position, Hash> index_;
};

}  // namespace cairn
