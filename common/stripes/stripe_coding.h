// Encodes, verifies and rebuilds a stripe, a few rows at a time, so memory does not depend on its size.
//
// Thread-safety: all functions may be called from any thread. They block.
#pragma once

#include <functional>

#include "common/stripes/fragment_reader.h"

namespace cairn {

inline constexpr uint64_t kColdStepBytes = 1 << 20;

// The bytes of a replica from `offset` on: kColdStepBytes, or all that are left.
using ReplicaSource = std::function<Result<net::SharedBytes>(uint64_t offset)>;
using FragmentSink = std::function<Status(size_t position, uint64_t offset, ByteSpan bytes)>;

// `layout` gives the chunk, the stamp, the code and the length.
Result<proto::Stripe> EncodeStripe(const proto::StripeLayout& layout, const ReplicaSource& replica,
                                   const FragmentSink& write);

// Every stored fragment must have the header and its hash, every parity must decode, and the result must
// equal the replica.
Status VerifyStripe(FragmentReader& fragments, const proto::StripeLayout& layout,
                    const ReplicaSource& replica);

// Copies or rebuilds one fragment from stored bytes; compressing again could give others. It may write
// everything several times. Unless it succeeds, which needs the recorded hash, what it wrote must be dropped.
Status RebuildFragment(FragmentReader& fragments, const proto::StripeLayout& layout, size_t position,
                       const FragmentSink& write);

}  // namespace cairn
