// Reads JSON files that Cairn wrote and that people may have edited since. Nothing here throws.
//
// Thread-safety: any thread.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "common/status.h"

namespace cairn::cli {

// `text` comes from DecodeText; comments are allowed. Each value must have the type of its counterpart in
// `example`, if it has one; the elements of an array, that of the example's first. kMalformed names the line
// or the member.
Result<nlohmann::json> ParseJsonLike(const std::string& text, const char* example);

}  // namespace cairn::cli
