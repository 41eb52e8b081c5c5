// Compares and updates files by digests of their ranges of 64 KiB, so that equal bytes do not cross the
// network. Chunkservers compute the digests of a file in a cluster. A range for which they give none, because
// it is damaged there or they are too old, is read. Ranges are compared at equal offsets only.
//
// Thread-safety: no state. The two readers are used by two threads at once.
#pragma once

#include "cli/copy/content.h"

namespace cairn::cli {

// As CompareContent, but `equal_bytes` may be up to a range too low.
Result<Comparison> CompareDigests(Reader& first, Reader& second, Meters meters, Status* unread = nullptr);

// Makes the regular file that `copy` reads and `writer` writes equal to `source`. A failure to read `copy` is
// also left in `unread`.
Status CopyDifferences(Reader& source, Reader& copy, Writer& writer, Meters meters, Status* unread = nullptr);

}  // namespace cairn::cli
