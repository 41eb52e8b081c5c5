// A stored summary of a volume's ready snapshots, so that `cairn status` need not read them all.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "master/state/keys.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

inline constexpr std::string_view kSnapshotTallyPrefix = "snapshot/tally/";

struct SnapshotTally {
  uint64_t count = 0;
  int64_t newest_unix_seconds = 0;
};

inline SnapshotTally LoadSnapshotTally(const MetaReader& reader, uint64_t volume) {
  const auto value = reader.Get(Family::kMeta, keys::Key(kSnapshotTallyPrefix, volume));
  if (!value) return {};
  return {keys::NumberAt(*value, 0), static_cast<int64_t>(keys::NumberAt(*value, sizeof(uint64_t)))};
}

inline void SaveSnapshotTally(MetaTxn* txn, uint64_t volume, const SnapshotTally& tally) {
  const std::string key = keys::Key(kSnapshotTallyPrefix, volume);
  if (tally.count == 0) return txn->Delete(Family::kMeta, key);
  txn->Put(Family::kMeta, key, keys::Key(tally.count, static_cast<uint64_t>(tally.newest_unix_seconds)));
}

}  // namespace cairn::master
