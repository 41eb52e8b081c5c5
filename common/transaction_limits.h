// The bounds of one transaction, which clients and the master both check.
#pragma once

#include <cstddef>

namespace cairn {

inline constexpr size_t kMaxTransactionSteps = 128;  // preconditions count
inline constexpr size_t kMaxTransactionPathBytes = 4096;
inline constexpr size_t kMaxPutBytes = size_t{1} << 20;

}  // namespace cairn
