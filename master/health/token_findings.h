// Join tokens that machines keep using, as new nodes of Kubernetes do, and that are running out. They are
// notes: the cluster works, and a warning would fail `cairn status --check` and `cairn doctor`.
//
// Thread-safety: as the reader.
#pragma once

#include <cstddef>
#include <cstdint>

#include "master/store/meta_store.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

void AddTokenFindings(const MetaReader& meta, int64_t now_unix_seconds, proto::StatusResponse* status);
size_t CountTokenFindings(const proto::StatusResponse& status);

}  // namespace cairn::master
