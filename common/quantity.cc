#include "common/quantity.h"

#include <algorithm>
#include <array>
#include <optional>
#include <span>

namespace cairn {
namespace {

// Holds the product of two 64-bit numbers, so that fractions are exact and overflow is seen.
using Amount = __uint128_t;
constexpr Amount kOverflowed = Amount{UINT64_MAX} + 1;

struct Unit {
  uint64_t scale;
  std::string_view symbol;
  std::string_view plural;
  std::string_view spellings = {};  // further ones, each between spaces
};

constexpr std::array<Unit, 7> kSizeUnits = {{{1, "B", "bytes"},
                                             {1ULL << 10, "KiB", "KiB"},
                                             {1ULL << 20, "MiB", "MiB"},
                                             {1ULL << 30, "GiB", "GiB"},
                                             {1ULL << 40, "TiB", "TiB"},
                                             {1ULL << 50, "PiB", "PiB"},
                                             {1ULL << 60, "EiB", "EiB"}}};
constexpr std::array<Unit, 7> kTimeUnits = {{{1, "ms", "milliseconds", " msec msecs millisecond "},
                                             {kMillisPerSecond, "s", "seconds", " sec secs second "},
                                             {kMillisPerMinute, "m", "minutes", " min mins minute "},
                                             {kMillisPerHour, "h", "hours", " hr hrs hour "},
                                             {kMillisPerDay, "d", "days", " day "},
                                             {7 * kMillisPerDay, "w", "weeks", " wk week "},
                                             {365 * kMillisPerDay, "y", "years", " yr year "}}};
constexpr auto kPrintedTimeUnits = std::span(kTimeUnits).first<5>();

constexpr std::string_view kDecimalDigits = "0123456789";

// Removes the longest prefix that consists of `characters`, and returns it.
std::string_view TakeRun(std::string_view& text, std::string_view characters) {
  const std::string_view run = text.substr(0, text.find_first_not_of(characters));
  text.remove_prefix(run.size());
  return run;
}

bool TakePrefix(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

struct Decimal {
  std::string_view whole;
  std::string_view fraction = {};

  // Rounded up; at most kOverflowed.
  Amount Times(uint64_t scale) const {
    Amount units = 0;
    for (const char digit : whole)
      units = std::min(kOverflowed, units * 10 + static_cast<unsigned>(digit - '0'));
    Amount rest = 0;
    for (size_t i = fraction.size(); i-- > 0;)
      rest = (rest + Amount{scale} * static_cast<unsigned>(fraction[i] - '0') + 9) / 10;
    return std::min(kOverflowed, units * scale + rest);
  }
};

// Removes a number and the padding after it.
std::optional<Decimal> TakeDecimal(std::string_view& text) {
  Decimal number{TakeRun(text, kDecimalDigits)};
  if (TakePrefix(text, ".")) number.fraction = TakeRun(text, kDecimalDigits);
  if (number.whole.empty() && number.fraction.empty()) return std::nullopt;
  text = TrimPadding(text);
  return number;
}

// Removes "k", "ki", "m", ... from a unit and returns its factor.
uint64_t TakeMultiplier(std::string_view& unit) {
  const size_t power = unit.empty() ? std::string_view::npos : std::string_view("kmgtpe").find(unit.front());
  if (power == std::string_view::npos) return 1;
  unit.remove_prefix(1);
  const bool binary = TakePrefix(unit, "i") || unit.empty();
  uint64_t factor = 1;
  for (size_t i = 0; i <= power; ++i) factor *= binary ? 1024 : 1000;
  return factor;
}

// The readers take trimmed text in lower case.
std::optional<Amount> ReadSize(std::string_view text) {
  const auto number = TakeDecimal(text);
  if (!number || text.empty()) return std::nullopt;
  const uint64_t factor = TakeMultiplier(text);
  if (!text.empty() && text != "b" && text != "byte" && text != "bytes") return std::nullopt;
  return number->Times(factor);
}

std::optional<Amount> ReadRate(std::string_view text) {
  if (const size_t slash = text.find('/'); slash != std::string_view::npos) {
    const std::string_view per = TrimPadding(text.substr(slash + 1));
    if (per != "s" && per != "sec" && per != "second") return std::nullopt;
    text = TrimPadding(text.substr(0, slash));
  }
  if (const auto bytes = ReadSize(text)) return bytes;
  const auto number = TakeDecimal(text);
  const uint64_t factor = TakeMultiplier(text);
  if (!number || (text != "bit" && text != "bits" && text != "bps")) return std::nullopt;
  const Amount bits = number->Times(factor);
  return bits == kOverflowed ? bits : (bits + 7) / 8;
}

// H:MM:SS or M:SS.
std::optional<Amount> ReadClockDuration(std::string_view text) {
  const Decimal first{TakeRun(text, kDecimalDigits)};
  Amount seconds = first.Times(1);
  for (int i = 0; i < 2 && TakePrefix(text, ":"); ++i) {
    const Decimal field{TakeRun(text, kDecimalDigits)};
    if (field.whole.size() != 2 || field.Times(1) >= 60) return std::nullopt;
    seconds = seconds * 60 + field.Times(1);
  }
  if (first.whole.empty() || !text.empty()) return std::nullopt;
  return seconds * kMillisPerSecond;
}

std::optional<Amount> ReadDuration(std::string_view text) {
  if (text.find(':') != std::string_view::npos) return ReadClockDuration(text);
  Amount sum = 0;
  uint64_t previous_scale = UINT64_MAX;
  do {
    const auto number = TakeDecimal(text);
    const std::string word(TakeRun(text, "abcdefghijklmnopqrstuvwxyz"));
    const auto* unit = std::find_if(kTimeUnits.begin(), kTimeUnits.end(), [&word](const Unit& each) {
      return word == each.symbol || word == each.plural ||
             each.spellings.find(' ' + word + ' ') != std::string::npos;
    });
    // Units must descend: in "1m2d" the m is meant as a month.
    if (!number || unit == kTimeUnits.end() || unit->scale >= previous_scale) return std::nullopt;
    previous_scale = unit->scale;
    sum += number->Times(unit->scale);
    text = TrimPadding(text);
  } while (!text.empty());
  return sum;
}

struct Dimension {
  std::optional<Amount> (*read)(std::string_view);
  std::span<const Unit> units;
  uint64_t bare_unit;
  std::string_view description;
  std::string_view per = {};

  const Unit& LargestUnitOf(uint64_t value) const {
    return *std::find_if(units.rbegin(), units.rend(),
                         [value](const Unit& unit) { return value % unit.scale == 0; });
  }
  std::string Exact(uint64_t value) const {
    if (value == 0) return "0";
    const Unit& unit = LargestUnitOf(value);
    return std::to_string(value / unit.scale).append(unit.symbol).append(per);
  }
};

constexpr std::array<Unit, 1> kCountUnits = {{{1, "", ""}}};
constexpr Dimension kCounts{ReadSize, kCountUnits, 1, "a whole number"};
constexpr Dimension kSizes{ReadSize, kSizeUnits, 1, "a size (examples: 64K, 1.5GiB, 10GB)"};
constexpr Dimension kRates{ReadRate, kSizeUnits, 1, "a rate (examples: 64MiB/s, 100MB/s, 1Gbit/s)", "/s"};
constexpr Dimension kDurations{ReadDuration, kPrintedTimeUnits, kMillisPerSecond,
                               "a time (examples: 250ms, 90s, 2h30m, 7d, 1w)"};

std::string AboutValue(std::string_view text, const QuantityOptions& options, const std::string& remark) {
  return std::string(options.name) + (options.name.empty() ? "" : ": ") + QuoteInput(text) + " " + remark;
}

Status RefuseValue(std::string_view text, const QuantityOptions& options, const std::string& remark) {
  return {StatusCode::kInvalidArgument, AboutValue(text, options, remark)};
}

bool NameStatesUnit(std::string_view name, const Unit& unit) {
  const std::string words = '_' + CanonicalKey(name) + '_';
  const auto has = [&words](std::string_view word) {
    return words.find('_' + AsciiLower(word) + '_') != std::string::npos;
  };
  return unit.symbol.empty() || has(unit.symbol) || has(unit.plural);
}

Result<uint64_t> ParseQuantity(std::string_view text, const Dimension& dimension,
                               const QuantityOptions& options) {
  const std::string lower = AsciiLower(TrimPadding(text));
  const uint64_t bare_unit = options.bare_unit != 0 ? options.bare_unit : dimension.bare_unit;
  std::string_view rest = lower;
  const auto number = TakeDecimal(rest);
  const bool bare = number && rest.empty();
  const std::optional<Amount> amount = bare ? number->Times(bare_unit) : dimension.read(lower);
  if (!amount) {
    const char* hint = rest.starts_with(',') ? "; use a decimal point, and no thousands separator" : "";
    return RefuseValue(text, options, std::string("is not ").append(dimension.description) + hint);
  }
  const Unit& unit = dimension.LargestUnitOf(bare_unit);
  const bool unit_assumed = bare && *amount != 0 && !NameStatesUnit(options.name, unit);
  const std::string reading = (lower + " ").append(unit.plural).append(dimension.per);
  if (*amount < options.minimum || *amount > options.maximum) {
    if (*amount >= kOverflowed && options.maximum == UINT64_MAX)
      return RefuseValue(text, options, "is too large");
    const std::string minimum = dimension.Exact(options.minimum);
    const std::string remark = options.maximum == UINT64_MAX
                                   ? "is less than " + minimum
                                   : "is not between " + minimum + " and " + dimension.Exact(options.maximum);
    return RefuseValue(text, options, unit_assumed ? "means " + reading + ", which " + remark : remark);
  }
  if (unit_assumed && options.warn) {
    const std::string spelled = std::string(lower).append(unit.symbol).append(dimension.per);
    options.warn(AboutValue(text, options,
                            "has no unit and means " + reading + "; write " + spelled + " if that is meant"));
  }
  return static_cast<uint64_t>(*amount);
}

// What follows the first number, in its own case.
std::string_view UnitAsWritten(std::string_view text) {
  text = TrimPadding(text);
  return TakeDecimal(text) ? TrimPadding(text.substr(0, text.find('/'))) : std::string_view();
}

// As in "1y6m".
bool HasLoneMAfterYears(std::string_view written) {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyz";
  const std::string lower = AsciiLower(TrimPadding(written));
  std::string_view text = lower;
  if (!TakeDecimal(text) || !TakeRun(text, kLetters).starts_with('y')) return false;
  text = TrimPadding(text);
  return TakeDecimal(text) && TakeRun(text, kLetters) == "m";
}

}  // namespace

Result<uint64_t> ParseSize(std::string_view text, const QuantityOptions& options) {
  return ParseQuantity(text, kSizes, options);
}

Result<uint64_t> ParseRate(std::string_view text, const QuantityOptions& options) {
  const std::string_view unit = UnitAsWritten(text);
  if (unit == "Kb" || unit == "Mb" || unit == "Gb" || unit == "Tb" ||
      (AsciiLower(unit).ends_with("bps") && !unit.ends_with("bps")))
    return RefuseValue(text, options, "could be bytes or bits; write the unit like MB/s or Mbit/s");
  return ParseQuantity(text, kRates, options);
}

Result<uint64_t> ParseMilliseconds(std::string_view text, const QuantityOptions& options) {
  if (UnitAsWritten(text) == "M" || HasLoneMAfterYears(text))
    return RefuseValue(text, options, "could be minutes or months; write min for minutes, or d for days");
  CAIRN_ASSIGN_OR_RETURN(const uint64_t milliseconds, ParseQuantity(text, kDurations, options));
  if (options.warn && milliseconds != 0 && std::count(text.begin(), text.end(), ':') == 1)
    options.warn(
        AboutValue(text, options, "means minutes and seconds; for hours and minutes write it like 2h30m"));
  return milliseconds;
}

Result<uint64_t> ParseSeconds(std::string_view text, const QuantityOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t milliseconds, ParseMilliseconds(text, options));
  return milliseconds / kMillisPerSecond + (milliseconds % kMillisPerSecond != 0 ? 1 : 0);
}

Result<uint64_t> ParseCount(std::string_view text, const QuantityOptions& options) {
  if (text.find_first_of(".,") != std::string_view::npos)
    return RefuseValue(text, options, "is not a whole number");
  return ParseQuantity(text, kCounts, options);
}

std::string ExactSize(uint64_t bytes) { return kSizes.Exact(bytes); }
std::string ExactRate(uint64_t bytes_per_second) { return kRates.Exact(bytes_per_second); }
std::string ExactDuration(uint64_t milliseconds) { return kDurations.Exact(milliseconds); }

}  // namespace cairn
