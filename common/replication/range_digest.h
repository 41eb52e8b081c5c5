// The digest by which a master and a chunkserver find out whether they agree on the replicas in a range of
// chunk ids (docs/design/placement.md). It is the SHA-256 of, for each replica in order of chunk id:
//
//   chunk:8 accepted epoch:8 accepted seq:8 flags:8      big-endian; flag 1: tombstone, flag 2: corrupt
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/replication/types.h"

namespace cairn::replication {

// `replicas` are in order of chunk id.
std::string RangeDigest(std::span<const ReplicaInfo> replicas);

// The chunkserver's side. If `held` without the chunks in `excluded` has this digest, leaves only the
// excluded replicas in it and returns true. Otherwise `held` is unchanged.
bool OmitIfDigestMatches(std::string_view digest, std::span<const uint64_t> excluded,
                         std::vector<ReplicaInfo>* held);

}  // namespace cairn::replication
