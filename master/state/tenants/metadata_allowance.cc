#include "master/state/tenants/metadata_allowance.h"

#include <algorithm>

#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/store/feature_level.h"

namespace cairn::master {

uint64_t MetadataAllowance(const MetaReader& reader, const QuotaRecord& quota) {
  constexpr uint64_t kLeastBytes = uint64_t{64} << 20;
  constexpr uint64_t kBytesPerInode = 4096;
  if (!HasSharing(reader)) return UINT64_MAX;
  return std::max({kLeastBytes, quota.limit.bytes,
                   std::min(quota.limit.inodes, UINT64_MAX / kBytesPerInode) * kBytesPerInode});
}

Status CheckMetadataFits(const MetaReader& reader, const std::vector<InodeId>& quotas, uint64_t bytes) {
  for (const InodeId directory : quotas) {
    const QuotaRecord quota = LoadQuota(reader, directory).value_or(QuotaRecord());
    const Usage total = LoadTotals(reader, directory).total;
    // A total can be negative until its subdirectories have passed their changes up.
    const auto used = std::max<int64_t>(
        0, static_cast<int64_t>(total[Usage::kMetadata] +
                                (total[Usage::kEntries] + quota.unlinked.inodes) * kMetadataRowBytes));
    const uint64_t allowed = MetadataAllowance(reader, quota);
    if (static_cast<uint64_t>(used) + bytes <= allowed) continue;
    return {StatusCode::kQuotaExceeded, "names and extended attributes take " + std::to_string(used) +
                                            " of the " + std::to_string(allowed) +
                                            " bytes that the quota of " + PathOf(reader, directory) +
                                            " allows them: delete some, or raise it with `cairn quota set`"};
  }
  return Status::Ok();
}

uint64_t MetadataBytesOf(const proto::InodeImage& image) {
  uint64_t bytes =
      image.names().size() * kMetadataRowBytes + image.access_acl().size() + image.default_acl().size();
  for (const proto::ImageXattr& xattr : image.xattrs()) bytes += xattr.name().size() + xattr.value().size();
  return bytes;
}

void CountXattrBytes(const MetaReader& reader, InodeId inode, proto::InodeRecord* record) {
  if (!HasSharing(reader)) return;
  uint64_t bytes = record->access_acl().size() + record->default_acl().size();
  if (record->xattrs() != 0) {
    const std::string prefix = keys::Inode(inode);
    for (auto it = reader.Scan(Family::kXattrs, prefix, keys::After(prefix)); it->Valid(); it->Next())
      bytes += it->key().size() - prefix.size() + it->value().size();
  }
  record->set_xattr_bytes(bytes);
}

}  // namespace cairn::master
