// Bounds what a quota does not count but the master stores: names, extended attributes, and chunks that are
// all holes (docs/operations/volumes.md). It applies from feature level 7.
//
// Thread-safety: as the reader.
#pragma once

#include <vector>

#include "master/state/records.h"
#include "master/state/tenants/usage_records.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

uint64_t MetadataAllowance(const MetaReader& reader, const QuotaRecord& quota);
// kQuotaExceeded unless each of the quotas has room for `bytes` more.
Status CheckMetadataFits(const MetaReader& reader, const std::vector<InodeId>& quotas, uint64_t bytes);

uint64_t MetadataBytesOf(const proto::InodeImage& image);
// Call after the inode's extended attributes or ACLs were changed.
void CountXattrBytes(const MetaReader& reader, InodeId inode, proto::InodeRecord* record);

}  // namespace cairn::master
