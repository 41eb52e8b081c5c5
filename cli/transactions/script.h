// The input of `cairn transaction`: one operation per line (docs/programming/transactions.md).
//
// Thread-safety: a pure function.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "client/transactions/transactions.h"

namespace cairn::cli {

inline constexpr size_t kMaxScriptBytes = size_t{16} << 20;

struct ScriptLine {
  size_t number = 0;  // from 1
  client::TransactionStep step;
  bool from_file = false;  // step.argument names the local file that has the content
};

// kInvalidArgument, with the number of the line.
Result<std::vector<ScriptLine>> ParseTransactionScript(std::string_view text);

}  // namespace cairn::cli
