// Transforms for flags whose variable is a floating-point number:
// `option->transform(DurationIn(kMillisPerHour))`. They leave plain numbers to CLI11, and run before its
// checks.
//
// Thread-safety: pure functions.
#pragma once

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <string>

#include "common/quantity.h"

namespace cairn::cli {

inline CLI::Validator DurationIn(uint64_t unit_ms) {
  const auto convert = [unit_ms](std::string& text) -> std::string {
    if (text.empty() || CLI::Number(text).empty()) return {};
    const auto milliseconds = ParseMilliseconds(text, {.bare_unit = unit_ms});
    if (!milliseconds.ok()) return milliseconds.status().message();
    text = fmt::to_string(static_cast<double>(*milliseconds) / static_cast<double>(unit_ms));
    return {};
  };
  return {convert, ""};
}

inline std::string WithoutPercentSign(const std::string& text) {
  const std::string_view trimmed = TrimPadding(text);
  if (trimmed.size() < 2 || !trimmed.ends_with('%')) return text;
  return std::string(TrimPadding(trimmed.substr(0, trimmed.size() - 1)));
}

}  // namespace cairn::cli
