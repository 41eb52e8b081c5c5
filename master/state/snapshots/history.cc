#include "master/state/snapshots/history.h"

#include <algorithm>
#include <set>
#include <utility>

#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

constexpr size_t kKeptIdBytes = sizeof(uint64_t);
// A seek costs about this many steps of an iterator.
constexpr int kStepsBeforeSeek = 16;

std::optional<KeptKey> CheckedKeptKey(char family, std::string key, uint64_t snapshot) {
  KeptKey kept{static_cast<Family>(family), std::move(key), snapshot};
  if (!IsVersioned(kept.family)) return std::nullopt;
  if (kept.family == Family::kInodeChunks && kept.key.size() != 2 * kKeptIdBytes) return std::nullopt;
  return kept;
}

// Merges the numbers that follow `prefix` in the index, from `first` on, into the `limit` lowest of `found`.
void MergeIndexedNumbers(const MetaReader& reader, const std::string& prefix, uint64_t first, size_t limit,
                         std::set<uint64_t>* found) {
  const std::string end = keys::After(prefix);
  auto it = reader.Scan(Family::kMeta, prefix + keys::Key(first), end);
  const auto number_here = [&] { return keys::NumberAt(it->key(), prefix.size()); };
  while (it->Valid()) {
    const uint64_t number = number_here();
    found->insert(number);
    if (found->size() > limit && found->extract(std::prev(found->end())).value() == number) return;
    for (int step = 0; step < kStepsBeforeSeek && it->Valid() && number_here() == number; ++step) it->Next();
    if (it->Valid() && number_here() == number)
      it = reader.Scan(Family::kMeta, keys::After(prefix + keys::Key(number)), end);
  }
}

}  // namespace

std::optional<KeptKey> KeptKey::OfValueRow(std::string_view row) {
  if (!row.starts_with(kKeptValuePrefix)) return std::nullopt;
  row.remove_prefix(kKeptValuePrefix.size());
  if (row.size() < 2 + 2 * kKeptIdBytes) return std::nullopt;
  const size_t id_at = row.size() - kKeptIdBytes;
  return CheckedKeptKey(row[0], std::string(row.substr(1, id_at - 2)), keys::NumberAt(row, id_at));
}

std::optional<KeptKey> KeptKey::OfIndexRow(std::string_view row) {
  if (!row.starts_with(kKeptIndexPrefix)) return std::nullopt;
  row.remove_prefix(kKeptIndexPrefix.size());
  constexpr size_t kFamilyAt = 2 * kKeptIdBytes;
  if (row.size() <= kFamilyAt) return std::nullopt;
  return CheckedKeptKey(row[kFamilyAt],
                        keys::Key(row.substr(kKeptIdBytes, kKeptIdBytes), row.substr(kFamilyAt + 1)),
                        keys::NumberAt(row, 0));
}

std::string KeptKey::ValueRow() const {
  return keys::Key(kKeptValuePrefix, static_cast<char>(family), std::string_view(key), '\0', snapshot);
}

std::string KeptKey::IndexRow() const {
  return keys::Key(kKeptIndexPrefix, snapshot, inode(), static_cast<char>(family),
                   std::string_view(key).substr(kKeptIdBytes));
}

InodeId KeptKey::inode() const { return InodeId(keys::NumberAt(key, 0)); }

std::optional<std::string> DecodeKept(std::string_view stored) {
  if (stored.empty()) return std::nullopt;
  return std::string(stored.substr(1));
}

std::optional<KeptValue> LoadKept(const MetaReader& reader, const KeptKey& kept) {
  const auto stored = reader.Get(Family::kMeta, kept.ValueRow());
  if (!stored) return std::nullopt;
  return KeptValue{kept.snapshot, DecodeKept(*stored)};
}

std::optional<KeptValue> FirstKept(const MetaReader& reader, Family family, std::string_view key,
                                   uint64_t snapshot) {
  const auto it = ScanVersions(reader, family, key, snapshot);
  const auto kept = it->Valid() ? KeptKey::OfValueRow(it->key()) : std::nullopt;
  if (!kept || kept->key != key) return std::nullopt;  // a name that a client asks for may hold 0x00
  return KeptValue{kept->snapshot, DecodeKept(it->value())};
}

std::optional<std::string> ValueAtSnapshot(const MetaReader& reader, Family family, std::string_view key,
                                           uint64_t snapshot) {
  if (auto kept = snapshot == 0 ? std::nullopt : FirstKept(reader, family, key, snapshot))
    return std::move(kept->value);
  return reader.Get(family, key);
}

std::optional<std::string> AnyKeptValue(const MetaReader& reader, Family family, std::string_view key) {
  for (auto it = ScanVersions(reader, family, key, 0); it->Valid(); it->Next()) {
    if (auto value = DecodeKept(it->value())) return value;
  }
  return std::nullopt;
}

void PutKept(MetaTxn* txn, const KeptKey& kept, const std::optional<std::string>& value) {
  txn->Put(Family::kMeta, kept.ValueRow(), value ? '\1' + *value : std::string());
  txn->Put(Family::kMeta, kept.IndexRow(), "");
}

void DeleteKept(MetaTxn* txn, const KeptKey& kept) {
  txn->Delete(Family::kMeta, kept.ValueRow());
  txn->Delete(Family::kMeta, kept.IndexRow());
}

std::optional<KeptValue> LastKeptAmong(const MetaReader& reader, Family family, std::string_view key,
                                       const std::vector<uint64_t>& snapshots) {
  for (auto id = snapshots.rbegin(); id != snapshots.rend(); ++id) {
    if (auto kept = LoadKept(reader, {family, std::string(key), *id})) return kept;
  }
  return std::nullopt;
}

uint64_t KeepingSnapshot(const MetaReader& reader, uint64_t volume, Family family, std::string_view key) {
  const std::vector<uint64_t> snapshots = SnapshotsFromNewest(reader, volume);
  return snapshots.empty() || LastKeptAmong(reader, family, key, snapshots) ? 0 : snapshots.front();
}

uint64_t KeepingSnapshotOfSlot(const MetaReader& reader, InodeId inode, uint64_t index) {
  if (!AnyVolumeHasSnapshots(reader)) return 0;
  const auto file = InodeRecordOf(reader, inode);
  return file && !file->receiving()
             ? KeepingSnapshot(reader, file->volume(), Family::kInodeChunks, keys::InodeChunk(inode, index))
             : 0;
}

std::vector<uint64_t> SnapshotsInSpan(const MetaReader& reader, const HistorySpan& span) {
  const uint64_t from = span.from == 0 ? UINT64_MAX : span.from;
  const uint64_t to = span.to == 0 ? UINT64_MAX : span.to;
  const std::string prefix = keys::Key(kSnapshotRecordPrefix, span.volume);
  std::vector<uint64_t> ids;
  for (auto it = reader.Scan(Family::kMeta, prefix + keys::Key(std::min(from, to)),
                             prefix + keys::Key(std::max(from, to)));
       it->Valid(); it->Next())
    ids.push_back(keys::NumberAt(it->key(), prefix.size()));
  return ids;
}

std::vector<InodeId> ChangedInodes(const MetaReader& reader, const HistorySpan& span, InodeId after,
                                   size_t limit) {
  if (after.value() == UINT64_MAX) return {};
  std::set<uint64_t> found;
  for (const uint64_t snapshot : SnapshotsInSpan(reader, span))
    MergeIndexedNumbers(reader, keys::Key(kKeptIndexPrefix, snapshot), after.value() + 1, limit, &found);
  return {found.begin(), found.end()};
}

std::vector<uint64_t> ChangedSlots(const MetaReader& reader, const std::vector<uint64_t>& snapshots,
                                   InodeId inode, uint64_t first, size_t limit) {
  std::set<uint64_t> found;
  for (const uint64_t snapshot : snapshots) {
    MergeIndexedNumbers(reader,
                        keys::Key(kKeptIndexPrefix, snapshot, inode, static_cast<char>(Family::kInodeChunks)),
                        first, limit, &found);
  }
  return {found.begin(), found.end()};
}

std::unique_ptr<MetaIterator> ScanVersions(const MetaReader& reader, Family family, std::string_view key,
                                           uint64_t first) {
  const std::string start = keys::Key(kKeptValuePrefix, static_cast<char>(family), key);
  return reader.Scan(Family::kMeta, start + keys::Key('\0', first), start + '\1');
}

}  // namespace cairn::master
