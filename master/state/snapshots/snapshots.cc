#include "master/state/snapshots/snapshots.h"

#include <string>
#include <utility>

#include "master/state/chunk_queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/alterations.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/snapshot_quota.h"
#include "master/state/snapshots/snapshot_tally.h"

namespace cairn::master {
namespace {

constexpr std::string_view kLastSnapshotIdKey = "snapshot/last";        // -> id:8
constexpr std::string_view kAnySnapshotKey = "snapshot/any";            // present while a head is
constexpr std::string_view kSnapshotHeadPrefix = "snapshot/head/";      // volume:8 -> SnapshotsFromNewest
constexpr std::string_view kSnapshotVolumePrefix = "snapshot/volume/";  // id:8 -> volume:8

std::vector<proto::SnapshotRecord> SnapshotsWithPrefix(const MetaReader& reader, std::string_view prefix) {
  std::vector<proto::SnapshotRecord> snapshots;
  for (auto it = reader.Scan(Family::kMeta, prefix, keys::After(prefix)); it->Valid(); it->Next())
    CAIRN_CHECK(snapshots.emplace_back().ParseFromString(std::string(it->value())),
                "a stored snapshot cannot be parsed");
  return snapshots;
}

void UpdateSnapshotHead(MetaTxn* txn, uint64_t volume) {
  std::string head;
  SnapshotTally tally;
  for (const proto::SnapshotRecord& snapshot : SnapshotsOf(*txn, volume)) {
    if (snapshot.state() == proto::SNAPSHOT_READY) tally = {tally.count + 1, snapshot.created().seconds()};
    if (snapshot.state() != proto::SNAPSHOT_REMOVING) {
      head = keys::Key(snapshot.id());
    } else if (!head.empty()) {
      head += keys::Key(snapshot.id());
    }
  }
  SaveSnapshotTally(txn, volume, tally);
  const std::string key = keys::Key(kSnapshotHeadPrefix, volume);
  if (!head.empty()) {
    txn->Put(Family::kMeta, key, std::move(head));
    txn->Put(Family::kMeta, kAnySnapshotKey, "");
    return;
  }
  txn->Delete(Family::kMeta, key);
  SaveSnapshotBytes(txn, volume, 0);
  if (!txn->Scan(Family::kMeta, kSnapshotHeadPrefix, keys::After(kSnapshotHeadPrefix))->Valid())
    txn->Delete(Family::kMeta, kAnySnapshotKey);
}

}  // namespace

std::optional<proto::SnapshotRecord> SnapshotById(const MetaReader& reader, uint64_t volume, uint64_t id) {
  return Load<proto::SnapshotRecord>(reader, Family::kMeta, keys::Key(kSnapshotRecordPrefix, volume, id));
}

std::optional<proto::SnapshotRecord> SnapshotOfAnyVolume(const MetaReader& reader, uint64_t id) {
  const auto volume = reader.Get(Family::kMeta, keys::Key(kSnapshotVolumePrefix, id));
  return volume ? SnapshotById(reader, keys::NumberAt(*volume, 0), id) : std::nullopt;
}

std::vector<proto::SnapshotRecord> SnapshotsOf(const MetaReader& reader, uint64_t volume) {
  return SnapshotsWithPrefix(reader, keys::Key(kSnapshotRecordPrefix, volume));
}

std::vector<proto::SnapshotRecord> AllSnapshots(const MetaReader& reader) {
  return SnapshotsWithPrefix(reader, kSnapshotRecordPrefix);
}

std::optional<proto::SnapshotRecord> SnapshotByName(const MetaReader& reader, uint64_t volume,
                                                    std::string_view name) {
  for (proto::SnapshotRecord& snapshot : SnapshotsOf(reader, volume)) {
    if (snapshot.state() != proto::SNAPSHOT_REMOVING && snapshot.name() == name) return std::move(snapshot);
  }
  return std::nullopt;
}

uint64_t PreviousSnapshot(const MetaReader& reader, uint64_t volume, uint64_t id) {
  uint64_t previous = 0;
  for (const proto::SnapshotRecord& snapshot : SnapshotsOf(reader, volume)) {
    if (snapshot.id() < id && snapshot.state() != proto::SNAPSHOT_REMOVING) previous = snapshot.id();
  }
  return previous;
}

uint64_t NewestSnapshot(const MetaReader& reader, uint64_t volume) {
  const auto head = reader.Get(Family::kMeta, keys::Key(kSnapshotHeadPrefix, volume));
  return head ? keys::NumberAt(*head, 0) : 0;
}

bool AnyVolumeHasSnapshots(const MetaReader& reader) {
  return reader.Get(Family::kMeta, kAnySnapshotKey).has_value();
}

std::vector<uint64_t> SnapshotsFromNewest(const MetaReader& reader, uint64_t volume) {
  const std::string head = reader.Get(Family::kMeta, keys::Key(kSnapshotHeadPrefix, volume)).value_or("");
  std::vector<uint64_t> ids;
  for (size_t at = 0; at < head.size(); at += sizeof(uint64_t)) ids.push_back(keys::NumberAt(head, at));
  return ids;
}

proto::SnapshotRecord AddSnapshot(MetaTxn* txn, proto::SnapshotRecord record) {
  const auto last = txn->Get(Family::kMeta, kLastSnapshotIdKey);
  // A metadata restore moves inode numbers far ahead, by the clock. Ids follow, a thousand a second, so that
  // a request for a snapshot that the backup does not know cannot hit a new one.
  const uint64_t inodes = ReservedIds(*txn).inodes_below();
  const uint64_t floor = inodes >> 40 == 0 ? 0 : inodes >> 11;
  record.set_id(std::max(last ? keys::NumberAt(*last, 0) : 0, floor) + 1);
  txn->Put(Family::kMeta, kLastSnapshotIdKey, keys::Key(record.id()));
  txn->Put(Family::kMeta, keys::Key(kSnapshotVolumePrefix, record.id()), keys::Key(record.volume()));
  SaveSnapshot(txn, record);
  AssignPages(txn, record);
  return record;
}

void SaveSnapshot(MetaTxn* txn, const proto::SnapshotRecord& record) {
  Save(txn, Family::kMeta, keys::Key(kSnapshotRecordPrefix, record.volume(), record.id()), record);
  UpdateSnapshotHead(txn, record.volume());
}

void DeleteSnapshot(MetaTxn* txn, const proto::SnapshotRecord& record) {
  txn->Delete(Family::kMeta, keys::Key(kSnapshotRecordPrefix, record.volume(), record.id()));
  txn->Delete(Family::kMeta, keys::Key(kSnapshotVolumePrefix, record.id()));
  DropPages(txn, record.id());
  DropAlterations(txn, record);
  UpdateSnapshotHead(txn, record.volume());
}

}  // namespace cairn::master
