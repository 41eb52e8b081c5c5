// The digest of file content that chunkservers and clients compare.
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <span>

#include "common/wire/messages.h"

namespace cairn::wire {

// Of at most kDigestRangeBytes, padded with zeros to that length.
Digest DigestOfRange(std::span<const std::byte> bytes);
const Digest& DigestOfHole();

}  // namespace cairn::wire
