// Shows the namespace to administrators.
//
// Thread-safety: as the reader given.
#pragma once

#include "master/store/meta_store.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// Does not follow symbolic links.
Result<InodeId> InodeAtPath(const MetaReader& reader, const std::string& path);

// Attributes, policy and a page of a directory out of a snapshot; from any thread.
Status BrowseSnapshot(const MetaReader& reader, const proto::BrowseRequest& request,
                      proto::BrowseResponse* response);

}  // namespace cairn::master
