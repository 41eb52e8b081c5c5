// Quotas on directories (docs/design/quotas.md).
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/quota.pb.h"

namespace cairn::master {

// Changes the limits that are given; 0 lifts one. A directory's quota goes with the directory.
Status SetQuota(MetaTxn* txn, InodeId directory, std::optional<uint64_t> bytes,
                std::optional<uint64_t> inodes);
// The limits and usage of any directory, without its path.
proto::QuotaInfo QuotaOf(const MetaReader& reader, InodeId directory);
// With paths.
proto::QuotaList ListQuotas(const MetaReader& reader);

}  // namespace cairn::master
