#include "master/state/snapshots/shown_ids.h"

#include <algorithm>

#include "master/state/chunk_queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

constexpr std::string_view kNextPageKey = "shown/next";
constexpr std::string_view kPagePrefix = "shown/page/";  // first number:8 -> volume:8 snapshot:8 range:8
constexpr std::string_view kPageRangePrefix = "shown/range/";  // snapshot:8 range:8 -> first number:8

constexpr uint64_t kInodesPerPage = uint64_t{1} << 32;
constexpr uint64_t kPageCount = (kSnapshotsDirectoryBits - kSnapshotInodeBit) / kInodesPerPage;
// Restoring a metadata backup moves inode numbers ahead by the clock, about 2^21 a second. Pages follow them,
// which skips those that the backup does not know.
constexpr int kInodesToPagesShift = 21;

// Whether StatInode gives an existing page the same numbers.
bool CollidesInStat(const MetaReader& reader, InodeId page) {
  for (uint64_t twin = kSnapshotInodeBit + page.value() % kShortInodeSpan;;) {
    const auto it = reader.Scan(Family::kMeta, keys::Key(kPagePrefix, twin), keys::After(kPagePrefix));
    if (!it->Valid()) return false;
    const uint64_t found = keys::NumberAt(it->key(), kPagePrefix.size());
    if (found == twin) return true;
    twin += (found - twin + kShortInodeSpan - 1) / kShortInodeSpan * kShortInodeSpan;
  }
}

InodeId AllocatePage(MetaTxn* txn) {
  const auto stored = txn->Get(Family::kMeta, kNextPageKey);
  uint64_t next = std::max<uint64_t>(stored ? keys::NumberAt(*stored, 0) : 0,
                                     ReservedIds(*txn).inodes_below() >> kInodesToPagesShift);
  InodeId page;
  const uint64_t once_around = next + kShortInodeSpan / kInodesPerPage;
  do {
    page = InodeId(kSnapshotInodeBit + next++ % kPageCount * kInodesPerPage);
  } while (next < once_around ? CollidesInStat(*txn, page)
                              : txn->Get(Family::kMeta, keys::Key(kPagePrefix, page)).has_value());
  txn->Put(Family::kMeta, kNextPageKey, keys::Key(next));
  return page;
}

// The start of the first range of 2^32 numbers, from `from` on, that has an inode.
std::optional<uint64_t> NextPopulatedRange(const MetaReader& reader, uint64_t from) {
  const auto it = reader.Scan(Family::kInodes, keys::Key(from), keys::Key(kSnapshotInodeBit));
  if (!it->Valid()) return std::nullopt;
  return PageOf(InodeId(keys::NumberAt(it->key(), 0))).value();
}

}  // namespace

void AssignPages(MetaTxn* txn, const proto::SnapshotRecord& snapshot) {
  for (auto range = NextPopulatedRange(*txn, 0); range;
       range = NextPopulatedRange(*txn, *range + kInodesPerPage)) {
    const InodeId page = AllocatePage(txn);
    txn->Put(Family::kMeta, keys::Key(kPagePrefix, page),
             keys::Key(snapshot.volume(), snapshot.id(), *range));
    txn->Put(Family::kMeta, keys::Key(kPageRangePrefix, snapshot.id(), *range), keys::Key(page));
  }
}

void DropPages(MetaTxn* txn, uint64_t snapshot) {
  for (const InodeId page : PagesOf(*txn, snapshot)) {
    const std::string key = keys::Key(kPagePrefix, page);
    if (const auto value = txn->Get(Family::kMeta, key))
      txn->Delete(Family::kMeta, keys::Key(kPageRangePrefix, snapshot, keys::NumberAt(*value, 16)));
    txn->Delete(Family::kMeta, key);
  }
}

std::vector<InodeId> PagesOf(const MetaReader& reader, uint64_t snapshot) {
  std::vector<InodeId> pages;
  const std::string prefix = keys::Key(kPageRangePrefix, snapshot);
  for (auto it = reader.Scan(Family::kMeta, prefix, keys::After(prefix)); it->Valid(); it->Next())
    pages.emplace_back(keys::NumberAt(it->value(), 0));
  return pages;
}

InodeId ShownInode(const MetaReader& reader, uint64_t snapshot, InodeId inode) {
  if (snapshot == 0 || !inode) return inode;
  const auto page = reader.Get(Family::kMeta, keys::Key(kPageRangePrefix, snapshot, PageOf(inode)));
  return page ? InodeId(keys::NumberAt(*page, 0) + inode.value() % kInodesPerPage) : InodeId();
}

std::optional<ShownOrigin> OriginOfShown(const MetaReader& reader, InodeId shown) {
  const auto page = reader.Get(Family::kMeta, keys::Key(kPagePrefix, PageOf(shown)));
  if (!page) return std::nullopt;
  auto snapshot = SnapshotById(reader, keys::NumberAt(*page, 0), keys::NumberAt(*page, 8));
  if (!snapshot || snapshot->state() != proto::SNAPSHOT_READY) return std::nullopt;
  return ShownOrigin{*std::move(snapshot),
                     InodeId(keys::NumberAt(*page, 16) + shown.value() % kInodesPerPage)};
}

InodeId SnapshotRootOf(const MetaReader& reader, InodeId inode) {
  const auto origin = IsSnapshotInode(inode) ? OriginOfShown(reader, inode) : std::nullopt;
  if (!origin) return {};
  return ShownInode(reader, origin->snapshot.id(), RootOfVolume(origin->snapshot.volume()));
}

std::string SnapshotsDirectoryName(const MetaReader& stored, uint64_t volume) {
  std::string name(kSnapshotsName);
  while (LoadDentry(stored, RootOfVolume(volume), name)) name += '~';
  return name;
}

std::vector<proto::SnapshotRecord> ShownSnapshots(const MetaReader& reader, uint64_t volume) {
  if (NewestSnapshot(reader, volume) == 0) return {};
  std::vector<proto::SnapshotRecord> snapshots = SnapshotsOf(reader, volume);
  std::erase_if(snapshots, [](const auto& snapshot) { return snapshot.state() != proto::SNAPSHOT_READY; });
  return snapshots;
}

bool MayHoldSnapshots(const MetaReader& reader, InodeId directory) {
  return directory && NewestSnapshot(reader, directory == kRootInode ? 0 : directory.value()) != 0;
}

}  // namespace cairn::master
