// Keys of family kMeta that matter when several masters keep copies of one store.
//
// Thread-safety: pure functions.
#pragma once

#include <string_view>

#include "master/store/meta_txn.h"

namespace cairn::master {

// The cluster's id, as 32 hex digits.
inline constexpr std::string_view kStoreClusterKey = "store/cluster";

// Present while the leader's HistoryGate finds the metadata out of date. Standbys have no other way to know.
inline constexpr std::string_view kHistoryConflictKey = "history/conflict";

// A batch that writes this key makes every master keep a snapshot for a digest. The snapshots must be equal,
// so a standby commits no later batch together with it.
inline constexpr std::string_view kDigestMarkKey = "master/digest_mark";

inline bool SetsDigestMark(const MetaTxn& txn) { return txn.changes(Family::kMeta).contains(kDigestMarkKey); }

}  // namespace cairn::master
