// The index of the directories that hold the parts of S3 uploads. Mounts can copy and move them anywhere,
// and gateways must find them without a scan to expire them. From feature level 11.
//
// Thread-safety: as the store.
#pragma once

#include <string>
#include <string_view>

#include "master/state/namespace_ops.h"

namespace cairn::proto {
class ObjectReply;
}

namespace cairn::master {

// Call these for every entry that is made or removed.
void IndexPartsDirectory(Context& c, const Directory& parent, std::string_view name);
void UnindexPartsDirectory(Context& c, const Directory& parent, std::string_view name);

// One page of those in the volume, named by their paths from the cluster's root.
proto::ObjectReply ListPartsDirectories(const MetaReader& reader, InodeId volume_root,
                                        const std::string& from);

}  // namespace cairn::master
