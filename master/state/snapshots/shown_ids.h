// The inode numbers under which clients see snapshots. In bits:
//
//   an inode of a snapshot    1 page:31 low:32      `page` stands for the snapshot and the high half
//   a volume's `.snapshots`   11111111 volume:56
//
// Pages are handed out in turn, so a number that outlives its snapshot is stale and names no other file.
//
// A page recurs after two billion others, and a metadata restore skips ahead. Mounts show only a page's low
// 19 bits in st_ino, so the master skips pages that equal an existing one in those.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/snapshot_inodes.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

// Call in the command that takes the snapshot.
void AssignPages(MetaTxn* txn, const proto::SnapshotRecord& snapshot);
// Call when its record is deleted.
void DropPages(MetaTxn* txn, uint64_t snapshot);
// The first number of each page of the snapshot.
std::vector<InodeId> PagesOf(const MetaReader& reader, uint64_t snapshot);
constexpr InodeId PageOf(InodeId shown) { return InodeId(shown.value() >> 32 << 32); }

// With snapshot 0, `inode` itself. None if the snapshot cannot contain it.
InodeId ShownInode(const MetaReader& reader, uint64_t snapshot, InodeId inode);

struct ShownOrigin {
  proto::SnapshotRecord snapshot;
  InodeId inode;
};
// nullopt unless `shown` is in a page of a snapshot that is ready.
std::optional<ShownOrigin> OriginOfShown(const MetaReader& reader, InodeId shown);
// The shown root directory of the snapshot that has `inode`. None for any other inode.
InodeId SnapshotRootOf(const MetaReader& reader, InodeId inode);

constexpr InodeId SnapshotsDirectory(uint64_t volume) { return InodeId(kSnapshotsDirectoryBits | volume); }
constexpr bool IsSnapshotsDirectory(InodeId inode) { return inode.value() >= kSnapshotsDirectoryBits; }

inline constexpr std::string_view kSnapshotsName = ".snapshots";
constexpr bool MayNameSnapshots(std::string_view name) { return name.starts_with(kSnapshotsName); }
// ".snapshots", with as many '~' as it takes to hide no entry. `stored` must not be a ShownReader.
std::string SnapshotsDirectoryName(const MetaReader& stored, uint64_t volume);
// The entries of `.snapshots`, oldest first. Without any, that directory does not exist.
std::vector<proto::SnapshotRecord> ShownSnapshots(const MetaReader& reader, uint64_t volume);
// Whether `directory` is the root of a volume that keeps history. Costs one point read.
bool MayHoldSnapshots(const MetaReader& reader, InodeId directory);

}  // namespace cairn::master
