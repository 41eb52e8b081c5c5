#include "cli/core/command_names.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <vector>

#include "common/input_text.h"

namespace cairn::cli {
namespace {

const CLI::App* SubcommandNamed(const CLI::App& group, const std::string& name) {
  const auto found =
      group.get_subcommands([&](const CLI::App* command) { return command->check_name(name); });
  return found.empty() ? nullptr : found.front();
}

bool OptionTakesValue(const CLI::App* command, const std::string& name) {
  for (; command != nullptr; command = command->get_parent()) {
    if (const CLI::Option* option = command->get_option_no_throw(name))
      return option->get_items_expected_min() > 0;
  }
  return false;
}

std::string SuggestCommand(const CLI::App& group, const std::string& typed) {
  std::vector<std::string> names;
  std::string nested;  // `cairn drain` for `cairn server drain`
  for (const CLI::App* command : group.get_subcommands({})) {
    names.push_back(command->get_name());
    names.insert(names.end(), command->get_aliases().begin(), command->get_aliases().end());
    if (SubcommandNamed(*command, typed) != nullptr) {
      nested += (nested.empty() ? "'" : " or '") + command->get_name() + " " + typed + "'";
    }
  }
  return nested.empty() ? DidYouMean(typed, names) : "; did you mean " + nested + "?";
}

std::string SuggestOption(const CLI::App* command, const std::string& typed) {
  if (typed.size() <= 2) return {};
  std::vector<std::string> names;
  for (; command != nullptr; command = command->get_parent()) {
    for (const CLI::Option* option : command->get_options()) {
      if (option->get_group().empty()) continue;  // hidden
      for (const std::string& name : option->get_lnames()) names.push_back("--" + name);
    }
  }
  return DidYouMean(typed, names);
}

// In `chown -h USER PATH` or `rm -rh PATH`, help and exit code 0 would pass for work done.
bool HelpWasNotMeant(const CLI::App& command, std::span<const std::string> words) {
  const CLI::Option* help = command.get_help_ptr();
  if (help == nullptr || help->count() == 0) return false;
  if (words.back() == "-h" || std::ranges::find(words, "--help") != words.end()) return false;
  return std::ranges::any_of(command.parse_order(), &CLI::Option::get_positional);
}

std::string HelpHint(const NamedCommand& named) { return " (see `" + named.path + " --help`)"; }

}  // namespace

void AddListAliases(CLI::App& group) {
  for (CLI::App* command : group.get_subcommands({})) {
    if (command->get_name() == "ls" && SubcommandNamed(group, "list") == nullptr) command->alias("list");
    if (command->get_name() == "list" && SubcommandNamed(group, "ls") == nullptr) command->alias("ls");
    AddListAliases(*command);
  }
}

NamedCommand FindNamedCommand(const CLI::App& app, std::span<const std::string> words) {
  NamedCommand named{&app, app.get_name(), 0, {}};
  for (size_t i = 0; i < words.size() && !named.command->get_subcommands({}).empty(); ++i) {
    const std::string& word = words[i];
    if (word.starts_with('-')) {
      if (OptionTakesValue(named.command, word)) ++i;
      continue;
    }
    const CLI::App* next = SubcommandNamed(*named.command, word);
    if (next == nullptr) {
      named.problem =
          "there is no command " + QuoteInput(word) + SuggestCommand(*named.command, word) + HelpHint(named);
      break;
    }
    named = {next, named.path + " " + next->get_name(), i + 1, {}};
  }
  return named;
}

std::string ExplainWrongName(const CLI::App& app, std::span<const std::string> words) {
  const NamedCommand named = FindNamedCommand(app, words);
  std::vector<std::string> unused = app.remaining(true);
  std::erase(unused, "--");
  if (!unused.empty() && unused.front().starts_with('-')) {
    std::string option = unused.front();
    // Of -recursive the parser has taken -r and left -ecursive.
    if (option.size() > 2 && std::ranges::find(words, option) == words.end()) {
      for (const std::string& word : words) {
        if (word.starts_with('-') && word.ends_with(unused.front().substr(1))) option = word;
      }
    }
    option = option.substr(0, option.find('='));
    if (named.command->get_option_no_throw(option) != nullptr) {
      return QuoteInput(option) + " belongs directly after `" + named.path + "`";
    }
    return "there is no option " + QuoteInput(option) + SuggestOption(named.command, option) +
           HelpHint(named);
  }
  if (HelpWasNotMeant(*named.command, words)) {
    return "-h only asks for help here; nothing was done" + HelpHint(named);
  }
  return named.problem;
}

}  // namespace cairn::cli
