// The text form of a set of segment numbers in the file STATE: "1-5,7,9-12", or "-" for none.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace cairn::chunkserver {

std::string FormatSegmentList(const std::set<uint32_t>& numbers);
// nullopt: malformed, not ascending, or more segments than a disk can have.
std::optional<std::set<uint32_t>> ParseSegmentList(std::string_view text);

}  // namespace cairn::chunkserver
