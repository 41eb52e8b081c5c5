#include "cli/core/moment.h"

#include <charconv>
#include <ctime>
#include <optional>
#include <string>

#include "common/input_text.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

std::optional<int64_t> MomentInFormat(const std::string& text, const std::string& format, std::time_t now) {
  std::tm parts{};
  localtime_r(&now, &parts);
  parts.tm_hour = parts.tm_min = parts.tm_sec = 0;
  parts.tm_isdst = -1;
  if (strptime(text.c_str(), format.c_str(), &parts) != text.c_str() + text.size() || parts.tm_year < 70)
    return std::nullopt;
  const std::tm given = parts;
  const int64_t seconds = format.ends_with("%z") ? timegm(&parts) - given.tm_gmtoff : mktime(&parts);
  return parts.tm_mday == given.tm_mday ? std::optional(seconds) : std::nullopt;  // not 30 February
}

}  // namespace

Result<int64_t> ParseMoment(std::string_view text, int64_t now_seconds) {
  const std::string trimmed(TrimPadding(text));
  for (const std::string format : {"%F", "%F %R", "%F %T", "%FT%R", "%FT%T", "%R", "%T"}) {
    for (const char* zone : {"", " %z"}) {
      if (const auto moment = MomentInFormat(trimmed, format + zone, now_seconds)) return *moment;
    }
  }
  if (uint32_t seconds = 0; trimmed.starts_with('@')) {
    const auto [end, error] = std::from_chars(trimmed.data() + 1, trimmed.data() + trimmed.size(), seconds);
    if (error == std::errc() && end == trimmed.data() + trimmed.size()) return int64_t{seconds};
  } else if (trimmed.find_first_not_of("0123456789:.") != std::string::npos) {  // a bare number may be a year
    if (const auto age = ParseSeconds(trimmed, {.maximum = 36'500 * kMillisPerDay}); age.ok())
      return now_seconds - static_cast<int64_t>(*age);
  }
  return Status(
      StatusCode::kInvalidArgument,
      QuoteInput(text) + " is no time: write 2026-12-30, '2026-12-30 14:05', 14:05, or an age such as 2h");
}

}  // namespace cairn::cli
