// Up to when copies may have left a server together with a disk, which the roster has forgotten since it was replaced or given up. Such a
// disk may still be plugged in again, so its copies must not be taken for ones that a loss of power took (master/repair/power_loss.h).
// Server 0 stands for all: a restored backup names copies that were moved or erased since.
//
// Thread-safety: as the transaction.
#pragma once

#include <algorithm>

#include "master/state/keys.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

// In family kMeta; the value is an epoch:8.
inline std::string LostDiskKey(ServerId server) { return keys::Key(std::string_view("state/lost-disk/"), server); }

// `above_all`: higher than every epoch that was given out until now.
inline void NoteLostDisk(MetaTxn* txn, ServerId server, Epoch above_all) {
  txn->Put(Family::kMeta, LostDiskKey(server), keys::Key(above_all.value()));
}

// Whether that happened to the server after `epoch` was given out.
inline bool DiskLeftSince(const MetaReader& reader, ServerId server, Epoch epoch) {
  const auto noted = reader.Get(Family::kMeta, LostDiskKey(server));
  return noted && epoch.value() < keys::NumberAt(*noted, 0);
}

// The same, or a backup was restored.
inline bool LostDiskSince(const MetaReader& reader, ServerId server, Epoch epoch) {
  return DiskLeftSince(reader, server, epoch) || DiskLeftSince(reader, ServerId{}, epoch);
}

}  // namespace cairn::master
