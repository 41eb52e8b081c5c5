// The stored records of the usage ledger (docs/design/quotas.md). All are in Family::kMeta, and each value is
// a sequence of varints (master/store/keys.md).
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

// Sums over inodes. Arithmetic wraps around, so a value may also stand for a negative change.
struct Usage {
  // Stored in this order.
  enum Field : uint8_t {
    kAllocated,
    kBytes,  // file sizes
    kFiles,  // everything but directories
    kDirectories,
    kEntries,  // names in those directories
    kLinked,   // files with several names
    kPrivate,  // directories that not everybody may list
    kOwners,   // the sum of OwnerMark over those that their owner may list
    kVolumes,
    kMetadata,  // bytes of extended attributes and of the records of empty chunks
    kFieldCount
  };

  uint64_t& operator[](Field field) { return values[field]; }
  uint64_t operator[](Field field) const { return values[field]; }
  uint64_t inodes() const { return values[kFiles] + values[kDirectories]; }
  bool empty() const { return *this == Usage(); }
  Usage& operator+=(const Usage& other);
  Usage operator-(const Usage& other) const;
  bool operator==(const Usage&) const = default;

  std::array<uint64_t, kFieldCount> values{};
};

// What a name, or the record of an empty chunk, is taken to cost the master.
inline constexpr uint64_t kMetadataRowBytes = 256;

// A hash of the uid: n directories all belong to one user if their marks add up to n times that user's.
uint64_t OwnerMark(uint32_t uid);

// What one inode counts for.
struct InodeCharge {
  bool operator==(const InodeCharge&) const = default;

  bool directory = false;
  bool named = false;
  InodeId parent;  // none for the root, and without a name
  Usage usage;
};
// From a serialized InodeRecord. Several times faster than parsing it, which every change would pay for.
InodeCharge ChargeOf(InodeId inode, std::string_view record);
std::optional<InodeCharge> LoadCharge(const MetaReader& reader, InodeId inode);

// What a quota limits. Wraps around like Usage.
struct QuotaAmount {
  static QuotaAmount Of(const Usage& usage) { return {usage[Usage::kAllocated], usage.inodes()}; }
  QuotaAmount operator+(QuotaAmount other) const { return {bytes + other.bytes, inodes + other.inodes}; }
  QuotaAmount operator-(QuotaAmount other) const { return {bytes - other.bytes, inodes - other.inodes}; }
  bool operator==(const QuotaAmount&) const = default;
  // A refund is negative, and may outlast the files that it is for by a moment.
  QuotaAmount AtLeastZero() const { return {bytes > INT64_MAX ? 0 : bytes, inodes}; }

  uint64_t bytes = 0;
  uint64_t inodes = 0;
};

struct LedgerState {
  bool counting() const { return count_next < count_end; }
  bool Counts(InodeId inode) const { return inode.value() < count_next || inode.value() >= count_end; }
  bool operator==(const LedgerState&) const = default;

  uint64_t backlog = 0;  // the height of the stack of directories that have changes to pass up
  uint64_t quotas = 0;
  uint64_t generation = 1;  // grows when a quota changes, or a tree moves under other quotas
  uint64_t count_next = 0;  // inodes in [count_next, count_end) are not counted yet
  uint64_t count_end = 0;
  uint64_t counted = 0;
};

struct DirectoryTotals {
  Usage passed() const { return total - unpassed; }

  InodeId parent;
  bool in_backlog = false;
  bool has_quota = false;
  InodeId quota_above;  // the nearest; valid while `generation` is that of the ledger
  uint64_t generation = 0;
  Usage total;     // itself, its files, and what its subdirectories have passed up
  Usage unpassed;  // the part of it that the parent's total lacks
};

struct QuotaRecord {
  QuotaAmount used() const { return (named + unlinked).AtLeastZero(); }
  // UINT64_MAX where there is no limit.
  QuotaAmount left() const;

  QuotaAmount limit;  // 0: none
  QuotaAmount named;
  QuotaAmount unlinked;
  uint64_t since = 0;  // the generation at which it was first set
};

// A file that lost its last name below these quotas. It is charged to them while it is open.
struct UnlinkedCharge {
  uint64_t generation = 0;
  QuotaAmount charged;
  std::vector<InodeId> quotas;
};

inline constexpr std::string_view kTotalsPrefix = "usage/d";
inline constexpr std::string_view kBacklogPrefix = "usage/b";
inline constexpr std::string_view kQuotaPrefix = "usage/q";
inline constexpr std::string_view kUnlinkedPrefix = "usage/u";

// Absent below feature level 4.
std::optional<LedgerState> LoadLedgerState(const MetaReader& reader);
DirectoryTotals LoadTotals(const MetaReader& reader, InodeId directory);
std::optional<QuotaRecord> LoadQuota(const MetaReader& reader, InodeId directory);
std::optional<UnlinkedCharge> LoadUnlinked(const MetaReader& reader, InodeId file);
InodeId BacklogAt(const MetaReader& reader, uint64_t position);
// The inodes that have a record with this prefix.
std::vector<InodeId> LedgerInodes(const MetaReader& reader, std::string_view prefix);

void SaveLedgerState(MetaTxn* txn, const LedgerState& state);
void SaveTotals(MetaTxn* txn, InodeId directory, const DirectoryTotals& totals);
void SaveQuota(MetaTxn* txn, InodeId directory, const QuotaRecord& quota);
void SaveUnlinked(MetaTxn* txn, InodeId file, const UnlinkedCharge& charge);

}  // namespace cairn::master
