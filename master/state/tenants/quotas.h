// Sets quotas on directories, and shows them (docs/design/quotas.md).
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
#include "proto/cairn/session.pb.h"

namespace cairn::master {

inline constexpr uint64_t kMaxQuotas = 10'000;

// Changes the limits that are given; 0 lifts one. Removing a directory removes its quota. An error changes
// nothing.
Status SetQuota(MetaTxn* txn, InodeId directory, std::optional<uint64_t> bytes,
                std::optional<uint64_t> inodes);

// The limits and usage of any directory, without its path. Without a quota, changes in subdirectories show
// when the ledger has passed them up.
proto::QuotaInfo QuotaOf(const MetaReader& reader, InodeId directory);
proto::QuotaInfo QuotaWithPath(const MetaReader& reader, InodeId directory);
// The quotas that an inode of any kind is charged to, the nearest first.
std::vector<InodeId> QuotasOfInode(const MetaReader& reader, InodeId inode);
proto::UsageCount UsageCountOf(const MetaReader& reader);
// Absent below feature level 4.
std::optional<proto::QuotaStatus> QuotaStatusOf(const MetaReader& reader);

// Makes the space and the inodes that df shows those of the quota with the least left.
void LimitToQuotas(const MetaReader& reader, InodeId inode, proto::StatFsResult* space);
// kQuotaExceeded, with the quota's path and numbers.
Status QuotaExceeded(const MetaReader& reader, InodeId directory);

}  // namespace cairn::master
