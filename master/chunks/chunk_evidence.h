// What the master has learned about unhealthy chunks beyond their records. It is kept in memory only: servers
// report their copies again after a restart, and writers repeat whom they dropped.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <unordered_map>

#include "common/ids.h"

namespace cairn::master {

// A change of members that was never activated leaves the sealed bytes under a newer epoch.
inline bool HasSealedBytes(Stamp copy, Stamp sealed) { return copy >= sealed && copy.seq == sealed.seq; }

class ChunkEvidence {
 public:
  // Evidence about more than `capacity` chunks is ignored.
  explicit ChunkEvidence(size_t capacity) : capacity_(capacity) {}

  // A spare is an intact copy on a server that is not a member.
  void AddSpare(ChunkId chunk, ServerId server, Stamp stamp) {
    if (Entry* entry = FindOrAdd(chunk)) entry->spares[server] = stamp;
  }
  std::map<ServerId, Stamp> Spares(ChunkId chunk) const {
    const auto found = entries_.find(chunk);
    if (found == entries_.end()) return {};
    return found->second.spares;
  }
  void ForgetSpares(ChunkId chunk) {
    if (const auto found = entries_.find(chunk); found != entries_.end()) found->second.spares.clear();
  }

  // The writer of `epoch` dropped the member, and counts none of its confirmations above `confirmed_seq`.
  void AddDropped(ChunkId chunk, Epoch epoch, ServerId server, uint64_t confirmed_seq) {
    Entry* entry = FindOrAdd(chunk);
    if (entry == nullptr) return;
    if (entry->epoch != epoch) entry->dropped.clear();
    entry->epoch = epoch;
    entry->dropped[server] = confirmed_seq;
  }
  std::map<ServerId, uint64_t> Dropped(ChunkId chunk, Epoch epoch) const {
    const auto found = entries_.find(chunk);
    if (found == entries_.end() || found->second.epoch != epoch) return {};
    return found->second.dropped;
  }

  void Forget(ChunkId chunk) { entries_.erase(chunk); }

 private:
  struct Entry {
    std::map<ServerId, Stamp> spares;
    Epoch epoch;  // of `dropped`
    std::map<ServerId, uint64_t> dropped;
  };

  Entry* FindOrAdd(ChunkId chunk) {
    return entries_.size() < capacity_ || entries_.contains(chunk) ? &entries_[chunk] : nullptr;
  }

  size_t capacity_;
  std::unordered_map<ChunkId, Entry> entries_;
};

}  // namespace cairn::master
