// Reed-Solomon coding with ISA-L's Cauchy matrix: any k of the k + m fragments give all the others.
//
// Thread-safety: pure functions.
#pragma once

#include <array>
#include <bitset>
#include <cstddef>

#include "common/replication/fragments.h"

namespace cairn {

using Positions = std::bitset<kMaxFragments>;
inline Positions FirstPositions(size_t count) { return (1UL << count) - 1; }

// Equally long pieces of fragments, by position; null where there is none.
using KnownPieces = std::array<const std::byte*, kMaxFragments>;
using WantedPieces = std::array<std::byte*, kMaxFragments>;

// Fills `wanted` from the first `k` of `known`, which must have that many.
void ComputePieces(size_t k, const KnownPieces& known, const WantedPieces& wanted, size_t length);

}  // namespace cairn
