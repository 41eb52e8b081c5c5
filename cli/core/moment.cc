#include "cli/core/moment.h"

#include <array>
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

// Replaces a leading "today" or "yesterday" by its date, and a trailing "UTC" or "GMT" by its offset.
std::string MomentWithoutWords(std::string text, std::time_t now) {
  const std::string lower = AsciiLower(text);
  const bool utc = lower.ends_with("utc") || lower.ends_with("gmt");
  if (utc) text.replace(text.size() - 3, 3, "+0000");
  const std::string day = lower.substr(0, lower.find(' '));
  if (day != "today" && day != "yesterday") return text;
  std::tm parts{};
  (utc ? gmtime_r : localtime_r)(&now, &parts);
  if (day == "yesterday") --parts.tm_mday;  // not 24 hours: the clocks may have changed
  timegm(&parts);                           // carries into the month and the year
  std::array<char, 32> date{};
  return std::string(date.data(), std::strftime(date.data(), date.size(), "%F", &parts)) +
         text.substr(day.size());
}

}  // namespace

Result<int64_t> ParseMoment(std::string_view text, int64_t now_seconds) {
  std::string trimmed(TrimPadding(text));
  if (AsciiLower(trimmed) == "now") return now_seconds;
  const std::string numeric = MomentWithoutWords(trimmed, now_seconds);
  for (const std::string format : {"%F", "%F %R", "%F %T", "%FT%R", "%FT%T", "%R", "%T"}) {
    for (const char* zone : {"", " %z"}) {
      if (const auto moment = MomentInFormat(numeric, format + zone, now_seconds)) return *moment;
    }
  }
  if (!trimmed.starts_with('@') && AsciiLower(trimmed).ends_with(" ago"))
    trimmed = std::string(TrimPadding(trimmed.substr(0, trimmed.rfind(' '))));
  if (uint32_t seconds = 0; trimmed.starts_with('@')) {
    const auto [end, error] = std::from_chars(trimmed.data() + 1, trimmed.data() + trimmed.size(), seconds);
    if (error == std::errc() && end == trimmed.data() + trimmed.size()) return int64_t{seconds};
  } else if (trimmed.find_first_not_of("0123456789:.") != std::string::npos) {  // a bare number may be a year
    if (const auto age = ParseSeconds(trimmed, {.maximum = 36'500 * kMillisPerDay}); age.ok())
      return now_seconds - static_cast<int64_t>(*age);
  }
  return Status(
      StatusCode::kInvalidArgument,
      QuoteInput(text) +
          " is no time: write 2026-12-30, '2026-12-30 14:05', 14:05, yesterday, or an age such as 2h");
}

}  // namespace cairn::cli
