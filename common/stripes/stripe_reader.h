// Reads an erasure-coded chunk. Every frame is checked against its digest, so a fragment with wrong bytes
// and right checksums is found out, reported and decoded around.
//
// Thread-safety: all functions may be called from any thread. They block.
#pragma once

#include "common/stripes/fragment_reader.h"

namespace cairn {

// If `layout` has a stripe, the index must describe that one.
Result<StripeIndex> ReadStripeIndex(FragmentReader& fragments, const proto::StripeLayout& layout);

// Frames [first, end) of the chunk, cut at its length.
Result<wire::Bytes> ReadFrames(FragmentReader& fragments, const proto::StripeLayout& layout,
                               const StripeIndex& index, uint64_t first, uint64_t end);

// The smallest sets of up to m positions, from the empty one on: what to do without when a digest fails.
std::vector<Positions> SuspectSets(const proto::Stripe& stripe);

}  // namespace cairn
