// What transactions need to know of a reader.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>

#include "client/transactions/transactions.h"

namespace cairn::library {

// Notes in an advance how far the reader has come.
Status AddReadMark(int64_t reader, client::TransactionStep* step);

}  // namespace cairn::library
