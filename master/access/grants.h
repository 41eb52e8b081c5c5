// Converts between grants as they are stored and as administrators name them.
//
// Thread-safety: as the reader.
#pragma once

#include <cstdint>
#include <string>

#include "master/store/meta_store.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

// "/" is the root volume.
Result<uint64_t> GrantedVolumeId(const MetaReader& meta, const std::string& name);
// kInvalidArgument for a setting that the role cannot have.
Result<proto::AccessGrant> ResolveGrant(const MetaReader& meta, const proto::AccessInfo& info);
// Leaves out volumes that were removed; their ids never return.
proto::AccessInfo DescribeGrant(const MetaReader& meta, const proto::AccessGrant& grant);

}  // namespace cairn::master
