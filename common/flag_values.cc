#include "common/flag_values.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>

#include "common/input_text.h"

namespace cairn {
namespace {

bool FlagTakesValue(const CLI::App* command, const std::string& name) {
  for (; command != nullptr; command = command->get_parent()) {
    if (const CLI::Option* option = command->get_option_no_throw(name))
      return option->get_items_expected_max() > 0;
  }
  return false;
}

bool FlagTakesNumber(const CLI::Option& option) {
  constexpr std::array kTypes{"INT", "UINT", "FLOAT", "SIZE", "RATE", "TIME"};
  const std::string type = option.get_type_name();
  return std::ranges::find(kTypes, type.substr(0, type.find(':'))) != kTypes.end();
}

std::string ShortRangeBound(std::string bound) {
  if (bound.find('.') == std::string::npos) return bound;
  bound.erase(bound.find_last_not_of('0') + 1);
  if (bound.ends_with('.')) bound.pop_back();
  return bound;
}

}  // namespace

void MarkEmptyValues(const CLI::App& command, std::span<std::string> words) {
  for (std::string& word : words) {
    if (word.starts_with("--") && word.ends_with('=') &&
        FlagTakesValue(&command, word.substr(0, word.size() - 1)))
      word += kEmptyValueMark;
  }
}

void UnmarkEmptyValues(CLI::App& app) {
  for (CLI::Option* option : app.get_options()) {
    const bool needed = FlagTakesNumber(*option) || option == app.get_config_ptr();
    option->transform([needed](std::string value) {
      if (value == kEmptyValueMark && needed) throw CLI::ValidationError("needs a value");
      if (value.ends_with(kEmptyValueMark)) value.pop_back();
      return value;
    });
  }
  for (CLI::App* command : app.get_subcommands({})) UnmarkEmptyValues(*command);
}

// CLI11 says "--NAME: Value TEXT not in range LOW to HIGH", also of a TEXT that is no number.
std::string DescribeRangeError(const std::string& message) {
  constexpr std::string_view kValue = ": Value ", kRange = " not in range ", kTo = " to ";
  constexpr size_t kMostDigits = 20;  // a longer bound stands for none
  const size_t value = message.find(kValue), range = message.rfind(kRange), to = message.rfind(kTo);
  if (std::max({value, range, to}) == std::string::npos || range < value + kValue.size() ||
      to < range + kRange.size())
    return message;
  const std::string text = message.substr(0, range).substr(value + kValue.size());
  const std::string low = message.substr(0, to).substr(range + kRange.size());
  const std::string high = ShortRangeBound(message.substr(to + kTo.size()));
  return message.substr(0, value) + ": " + QuoteInput(text) + " is not a " +
         (low.find('.') == std::string::npos ? "whole " : "") + "number from " + ShortRangeBound(low) +
         (high.size() > kMostDigits ? " up" : " to " + high) +
         (text.find(',') == std::string::npos ? "" : "; write it without a comma");
}

}  // namespace cairn
