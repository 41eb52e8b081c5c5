// The old values that snapshots need. When a key first changes after its volume's newest snapshot, its value
// or its absence is kept under that snapshot's id. In Family::kMeta:
//
//   "kept/v" family:1 key 0x00 snapshot:8           -> 0x01 value, or nothing if the key was absent
//   "kept/i" snapshot:8 inode:8 family:1 key[8..]   -> nothing
//
// Names hold no 0x00, so kept values sort like their keys.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

inline constexpr std::string_view kKeptRowPrefix = "kept/";
inline constexpr std::string_view kKeptValuePrefix = "kept/v";
inline constexpr std::string_view kKeptIndexPrefix = "kept/i";

// Their keys begin with an inode.
constexpr bool IsVersioned(Family family) {
  return family == Family::kInodes || family == Family::kDentries || family == Family::kDirIndex ||
         family == Family::kLinks || family == Family::kXattrs || family == Family::kInodeChunks ||
         family == Family::kPolicies;
}

struct KeptKey {
  Family family = Family::kInodes;
  std::string key;
  uint64_t snapshot = 0;

  // nullopt if the row's key is malformed.
  static std::optional<KeptKey> OfValueRow(std::string_view row);
  static std::optional<KeptKey> OfIndexRow(std::string_view row);
  std::string ValueRow() const;
  std::string IndexRow() const;
  InodeId inode() const;
};

struct KeptValue {
  uint64_t snapshot = 0;
  std::optional<std::string> value;  // nullopt: the key was absent
};
std::optional<std::string> DecodeKept(std::string_view stored);

// The key's value rows, from snapshot `first` on.
std::unique_ptr<MetaIterator> ScanVersions(const MetaReader& reader, Family family, std::string_view key,
                                           uint64_t first);
// What is kept under exactly that snapshot.
std::optional<KeptValue> LoadKept(const MetaReader& reader, const KeptKey& kept);
// What is kept under the first snapshot from `snapshot` on.
std::optional<KeptValue> FirstKept(const MetaReader& reader, Family family, std::string_view key,
                                   uint64_t snapshot);
// What is kept under the last of `snapshots` that has anything. Takes only point reads.
std::optional<KeptValue> LastKeptAmong(const MetaReader& reader, Family family, std::string_view key,
                                       const std::vector<uint64_t>& snapshots);
// FirstKept's value, or else the live one. With snapshot 0, always the live one.
std::optional<std::string> ValueAtSnapshot(const MetaReader& reader, Family family, std::string_view key,
                                           uint64_t snapshot);
// The oldest kept value that is not an absence.
std::optional<std::string> AnyKeptValue(const MetaReader& reader, Family family, std::string_view key);
void PutKept(MetaTxn* txn, const KeptKey& kept, const std::optional<std::string>& value);
void DeleteKept(MetaTxn* txn, const KeptKey& kept);

// The snapshot under which the key's present value will be kept when it changes; 0: no snapshot shows that
// value.
uint64_t KeepingSnapshot(const MetaReader& reader, uint64_t volume, Family family, std::string_view key);
uint64_t KeepingSnapshotOfSlot(const MetaReader& reader, InodeId inode, uint64_t index);

// Two states of a volume: snapshot ids in either order, with 0 for the live volume.
struct HistorySpan {
  uint64_t volume = 0;
  uint64_t from = 0;
  uint64_t to = 0;
};
// The snapshots under which the changes between the two are kept.
std::vector<uint64_t> SnapshotsInSpan(const MetaReader& reader, const HistorySpan& span);
// The inodes above `after` with a key that changed in the span, ascending; fewer than `limit` only at the
// end. Some may have changed back, or have no name in either state.
std::vector<InodeId> ChangedInodes(const MetaReader& reader, const HistorySpan& span, InodeId after,
                                   size_t limit);
// Likewise the indexes of a file's slots from `first` on. `snapshots`: of SnapshotsInSpan.
std::vector<uint64_t> ChangedSlots(const MetaReader& reader, const std::vector<uint64_t>& snapshots,
                                   InodeId inode, uint64_t first, size_t limit);

}  // namespace cairn::master
