// The volumes whose owners may publish objects over S3 (docs/operations/s3.md).
//
// Thread-safety: as the reader.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/status.h"
#include "master/store/meta_store.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

std::string PublicVolumeKey(uint64_t volume);  // in Family::kMeta
std::vector<proto::PublicVolume> PublicVolumes(const MetaReader& meta);
// For ALLOW_PUBLIC. The caller stores it.
Result<proto::PublicVolume> MakePublicVolume(const MetaReader& meta, const proto::SecurityRequest& request);

}  // namespace cairn::master
