// The storage policies that protect a chunk in snapshots: those of the places that its file had then. A
// directory that still exists counts with its present policy, and a deleted one with that of the snapshot.
//
// Thread-safety: as the reader.
#pragma once

#include <vector>

#include "master/state/chunks/chunk_refs.h"

namespace cairn::master {

// False if all files, now and in snapshots, follow the policy of "/".
bool PoliciesDiffer(const MetaReader& reader);

std::vector<proto::Policy> PastPolicies(const MetaReader& reader, const ChunkRef& ref, uint64_t index);

}  // namespace cairn::master
