// Where the metadata records its runs (see lineage.h). Both keys are in family kMeta.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "master/state/keys.h"

namespace cairn::master {

inline constexpr std::string_view kCurrentRunKey = "history/run";
inline std::string RunEndKey(uint64_t run) { return keys::Key(std::string_view("history/end/"), run); }

}  // namespace cairn::master
