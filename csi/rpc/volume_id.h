// The ids that Kubernetes keeps:
//
//   VOLUME:NAME:INODE   /VOLUME/csi/claims/NAME, or /VOLUME/csi/snapshots/NAME
//   /PATH               a static volume
//
// INODE is in hex. It keeps a late call from reaching a new claim of the same name.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "common/status.h"

namespace cairn::csi {

// Stored: do not change the values.
inline constexpr char kDriverDirectory[] = "csi";
inline constexpr char kClaims[] = "claims";
inline constexpr char kSnapshots[] = "snapshots";
inline constexpr char kDeleted[] = "deleted";
inline constexpr char kData[] = "data";

// A claim or a snapshot.
struct Item {
  std::string Id() const;
  // In the cluster, or in that snapshot of its volume.
  std::string Path(const std::string& snapshot = "") const;

  std::string volume;
  std::string shelf;  // kClaims or kSnapshots
  std::string name;
  InodeId inode;  // so that an old id never means a new directory of the same name
};

bool IsVolumeName(std::string_view name);
// The name itself if it is plain and short; otherwise its hash.
std::string DirectoryNameFor(std::string_view name);
// kNotFound for all that Item::Id does not give.
Result<Item> ParseItemId(std::string_view id, const std::string& shelf);
// The names in the path of a static volume.
Result<std::vector<std::string>> ParseStaticId(std::string_view id);

}  // namespace cairn::csi
