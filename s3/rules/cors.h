// Which pages of other origins a browser lets use a bucket.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "s3/wire/request.h"

namespace cairn::s3 {

struct CorsRule {
  std::vector<std::string> origins;  // patterns
  std::vector<std::string> methods;
  std::vector<std::string> headers;  // patterns
  std::vector<std::string> exposed;
  std::optional<uint64_t> max_age_seconds;
};
using CorsRules = std::vector<CorsRule>;

Status CheckOrigin(std::string_view pattern);
Result<CorsRules> ParseCors(std::string_view xml);
// One that lets these origins do everything; none without any.
CorsRules RulesForOrigins(const std::vector<std::string>& origins);
// Adds the headers of the first rule that allows the request, or the one that it announces. False if none
// does.
bool ApplyCors(const CorsRules& rules, const Request& request, Fields* answer);

}  // namespace cairn::s3
