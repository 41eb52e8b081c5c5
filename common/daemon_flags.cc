#include "common/daemon_flags.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>
#include <memory>

#include "common/config_file.h"
#include "common/daemon.h"
#include "common/escape.h"
#include "common/flag_values.h"
#include "common/terminal.h"

namespace cairn {
namespace {

constexpr size_t kMaxConfigErrors = 20;

// Integer flags also take C's notation (0x10, 010, +8, -1 for the largest value), and an empty value for 0.
std::string InDecimal(const std::string& text, uint64_t unit) {
  char* end = nullptr;
  const uint64_t number = std::strtoull(text.c_str(), &end, 0);
  return end == text.c_str() + text.size() ? std::to_string(std::min(number, UINT64_MAX / unit)) : text;
}

// TOML writes 10_000.
std::string WithoutDigitSeparators(std::string text) {
  if (text.find_first_of("123456789") == 0 && text.find_first_not_of("0123456789_") == std::string::npos &&
      !text.ends_with('_'))
    std::erase(text, '_');
  return text;
}

// CLI11 only says "Could not convert: --NAME = VALUE".
std::string DescribeFlagError(const CLI::App& app, const CLI::Error& error) {
  for (const CLI::Option* option : app.get_options()) {
    const std::string name = option->get_name();
    if (option->empty() || !std::string_view(error.what()).starts_with("Could not convert: " + name + " = "))
      continue;
    return name + ": " + QuoteInput(option->results().back()) +
           (option->get_expected_min() == 0 ? " is not true or false (or yes, no, on, off)"
                                            : " is not a number that it takes");
  }
  return DescribeRangeError(error.what());
}

std::vector<std::string> KeysOf(const CLI::Option& option) {
  std::vector<std::string> keys = option.get_lnames();
  keys.insert(keys.end(), option.get_snames().begin(), option.get_snames().end());
  if (keys.empty()) keys.push_back(option.get_name(true));
  return keys;
}

std::vector<std::string> KeysOf(const CLI::App& app, const std::string& prefix) {
  std::vector<std::string> keys;
  for (const CLI::Option* option : app.get_options()) {
    if (prefix.empty() || !option->get_lnames().empty()) keys.push_back(prefix + KeysOf(*option).front());
  }
  return keys;
}

}  // namespace

// CLI11 calls this after the command line and before its checks. It sets the options itself and returns no
// items, because CLI11's items have no line numbers, and it drops those that repeat a key.
class DaemonFlags::FileReader : public CLI::ConfigBase {
 public:
  explicit FileReader(DaemonFlags& flags) : flags_(flags) {}

  std::vector<CLI::ConfigItem> from_config(std::istream& input) const override {
    const auto text = ReadTextStream(input, Path());
    if (!text.ok()) throw CLI::ConfigError(EscapeLine(text.status().message()));
    const std::vector<ConfigEntry> entries = ParseConfig(*text);
    if (!entries.empty() && entries.back().over_limit)
      throw CLI::ConfigError(EscapeLine(Locate({&entries.back()}) + entries.back().error));
    std::map<size_t, std::string> errors;  // by line
    std::map<CLI::Option*, Entries> given;
    for (const ConfigEntry& entry : entries) {
      if (errors.size() >= kMaxConfigErrors) break;
      if (IsStrayLine(entry)) {
        flags_.warn()(Locate({&entry}) + "the line is ignored");
      } else if (const auto option = Find(entry); option.ok()) {
        given[*option].push_back(&entry);
      } else {
        errors[entry.line] = Locate({&entry}) + option.status().message();
      }
    }
    for (CLI::Option* option : flags_.app_.get_options()) {
      if (!given.contains(option) || !option->empty()) continue;
      try {
        Apply(*option, given[option]);
      } catch (const CLI::Error& error) {
        errors[given[option].front()->line] = flags_.location_ + DescribeFlagError(flags_.app_, error);
      }
      flags_.location_.clear();
    }
    std::string message;
    for (const auto& [line, error] : errors)
      message += (message.empty() ? "" : "\n" + flags_.program_ + ": ") + EscapeLine(ShortenMessage(error));
    if (!message.empty()) throw CLI::ConfigError(message);
    return {};
  }

 private:
  using Entries = std::vector<const ConfigEntry*>;  // in the order of the file

  // A character or two, such as the end-of-file mark of DOS, do not stop a daemon.
  bool IsStrayLine(const ConfigEntry& entry) const {
    if (!entry.has_value || entry.name.empty()) return entry.name.size() < 3;
    return entry.name.size() == 1 && entry.value.empty() && entry.error.empty() && !Find(entry).ok();
  }

  std::string Path() const { return flags_.app_.get_config_ptr()->results().back(); }

  std::string Locate(const Entries& entries) const {
    std::string location = Path();
    for (const ConfigEntry* entry : entries)
      location += (entry == entries.front() ? ':' : ',') + std::to_string(entry->line);
    return ShortenMessage(location) + ": ";
  }

  Result<CLI::Option*> Find(const ConfigEntry& entry) const {
    const auto refuse = [](const std::string& why) { return Status(StatusCode::kInvalidArgument, why); };
    if (!entry.error.empty()) return refuse(entry.error);
    const std::string name = QuoteInput(entry.name);
    const std::string program = CanonicalKey(flags_.program_);
    if (!entry.section.empty() && entry.section != program && "cairn_" + entry.section != program)
      return refuse(name + " is in the unknown section " + QuoteInput(entry.section) +
                    "; remove the section's line");
    for (CLI::Option* option : flags_.app_.get_options()) {
      for (const std::string& key : KeysOf(*option)) {
        if (CanonicalKey(key) != CanonicalKey(entry.name)) continue;
        if (!option->get_configurable()) return refuse(name + " is allowed on the command line only");
        return option;
      }
    }
    return refuse("unknown key " + name + DidYouMean(entry.name, KeysOf(flags_.app_, "")));
  }

  void Apply(CLI::Option& option, const Entries& entries) const {
    flags_.location_ = Locate(entries);
    const std::vector<std::string> values =
        option.get_items_expected_max() > 1 ? JoinLists(entries) : std::vector{ChooseValue(option, entries)};
    if (values.empty()) return;
    if (!entries.front()->has_value && option.get_expected_min() != 0)
      flags_.warn()(QuoteInput(entries.front()->name) + " has no value, which means 'true'");
    for (const std::string& value : values) {
      if (value.starts_with('~') || value.find('$') != std::string::npos ||
          (value.starts_with('/') && value.find_first_of("*?") != std::string::npos))
        flags_.warn()(QuoteInput(value) + " is taken literally: ~, variables and patterns are not expanded");
      if (value == "//" || value.find(" //") != std::string::npos)
        flags_.warn()("// and what follows it are part of the value; a comment begins with #");
      if (option.check_lname("data") && !value.starts_with('/'))
        flags_.warn()("the data directory " + QuoteInput(value) + " is relative to where the daemon starts" +
                      (values.size() > 1 ? "; quote a path that contains a space" : ""));
      if (value.starts_with('"') || value.starts_with('\''))
        flags_.warn()("the quote is part of the value " + QuoteInput(value) +
                      "; is the closing one missing?");
    }
    option.add_result(values);
    option.run_callback();
    flags_.lines_[&option] = flags_.location_.substr(0, flags_.location_.rfind(": "));
  }

  // How many entries follow one another from the first, with no other key between them.
  static size_t LeadingRun(const Entries& entries) {
    size_t run = 1;
    while (run < entries.size() && entries[run] == entries[run - 1] + 1) ++run;
    return run;
  }

  // A line further down may restate the list. That must not name a disk twice.
  static std::vector<std::string> JoinLists(const Entries& entries) {
    const size_t run = LeadingRun(entries);
    std::vector<std::string> values;
    for (size_t i = 0; i < entries.size(); ++i) {
      for (const std::string& item : entries[i]->items) {
        if (i < run || std::find(values.begin(), values.end(), item) == values.end()) values.push_back(item);
      }
    }
    return values;
  }

  // Consecutive lines act like a repeated flag. A line further down is ignored, which existing files rely on.
  std::string ChooseValue(const CLI::Option& option, const Entries& entries) const {
    const bool is_switch = option.get_expected_min() == 0;
    const bool takes_last =
        !is_switch && option.get_multi_option_policy() == CLI::MultiOptionPolicy::TakeLast;
    const size_t run = LeadingRun(entries);
    const ConfigEntry& chosen = *entries[run - 1];
    const std::string problem = QuoteInput(chosen.name) + " takes one value";
    if (!takes_last && (run > 1 || chosen.explicit_list))
      throw CLI::ConfigError(problem + "; remove the others");
    if (entries.size() > 1) flags_.warn()(problem + "; only line " + std::to_string(chosen.line) + " counts");
    flags_.location_ = Locate({&chosen});
    if (is_switch && (chosen.value.empty() || chosen.value == "{}")) return "true";
    const std::string& value = takes_last && !chosen.items.empty() ? chosen.items.back() : chosen.value;
    return option.get_type_name().starts_with("TEXT") ? value : WithoutDigitSeparators(value);
  }

  DaemonFlags& flags_;
};

DaemonFlags::DaemonFlags(CLI::App& app, std::string program) : app_(app), program_(std::move(program)) {
  app.set_config("--config", "", "Read flags from this file, one `name = value` a line");
  app.config_formatter(std::make_shared<FileReader>(*this));
  const auto check_only = [this] {
    check_only_ = true;
    for (CLI::Option* option : required_to_start_) option->required(false);
  };
  app.add_flag_callback("--check-config", check_only,
                        "Check the flags and the --config file, then exit: 0 valid, 2 not")
      ->configurable(false);
}

CLI::Option* DaemonFlags::AddQuantityOption(const FlagUnit& unit, const std::string& help,
                                            const QuantityOptions& options, uint64_t initial,
                                            const std::function<void(uint64_t)>& store) {
  const std::string name(options.name);
  const auto parse = [this, name, unit, store, minimum = options.minimum,
                      maximum = options.maximum](const std::string& text) {
    const std::string decimal = InDecimal(text, unit.bare);
    if (decimal != text) warn()(name + ": " + QuoteInput(text) + " is read as " + decimal);
    const auto value = unit.parse(decimal, {name, unit.bare, minimum, maximum, warn()});
    if (!value.ok()) throw CLI::ValidationError(value.status().message());
    store(*value);
  };
  std::string type = unit.type_name;
  if (options.maximum < INT64_MAX)
    type += ":[" + unit.format(options.minimum) + " to " + unit.format(options.maximum) + "]";
  return app_.add_option_function<std::string>(name, parse, help)
      ->type_name(type)
      ->default_str(initial == 0 ? "" : unit.format(initial * unit.stored));
}

void DaemonFlags::AddLogLevel(std::string& level) {
  app_.add_option("--log-level", level, "debug, info, warning or error")
      ->transform(CLI::IsMember({"debug", "info", "warning", "error"}, CLI::ignore_case).description(""))
      ->capture_default_str();
}

void DaemonFlags::RequireToStart(CLI::Option* option) { required_to_start_.push_back(option->required()); }

std::vector<FlagValue> DaemonFlags::Values() const {
  std::vector<FlagValue> values;
  for (const CLI::Option* option : app_.get_options()) {
    if (!option->get_configurable()) continue;
    FlagValue& flag =
        values.emplace_back(FlagValue{KeysOf(*option).front(), option->get_default_str(), "default"});
    if (option->empty()) continue;
    flag.value = CLI::detail::join(option->reduced_results());
    flag.source = lines_.contains(option) ? lines_.at(option) : "command line";
  }
  return values;
}

WarningSink DaemonFlags::warn() const {
  return [this](const std::string& message) { WarnTo(std::cerr, program_)(location_ + message); };
}

std::optional<int> DaemonFlags::Parse(int argc, const char* const* argv,
                                      const std::function<Status()>& validate) {
  std::vector<std::string> words(argv + std::min(argc, 1), argv + argc);
  MarkEmptyValues(app_, words);
  UnmarkEmptyValues(app_);
  std::ranges::reverse(words);  // CLI11 wants the last one first
  if (app_.get_name().empty()) app_.name(program_);
  try {
    app_.parse(std::move(words));
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return app_.exit(error);
    // The errors of a configuration file are one per line, and escaped already.
    const bool listed = dynamic_cast<const CLI::ConfigError*>(&error) != nullptr;
    std::string message = listed ? error.what() : EscapeLine(DescribeFlagError(app_, error));
    // A misspelt flag explains the other errors, such as a required one that is missing.
    if (const auto extra = app_.remaining();
        !extra.empty() && extra[0].starts_with("--") && extra[0] != "--") {
      const std::string flag = extra[0].substr(0, extra[0].find('='));
      message = "unknown flag " + QuoteInput(flag) + DidYouMean(flag, KeysOf(app_, "--"));
    } else if (check_only_ && !extra.empty()) {
      message += " (name the file to check with --config)";
    }
    std::cerr << program_ << ": " << message << "\nRun with --help for more information.\n";
    return kExitUsage;
  }
  if (const Status valid = validate(); !valid.ok()) {
    PrintMessage(std::cerr, program_, valid.message());
    return kExitUsage;
  }
  if (!check_only_) return std::nullopt;
  for (const CLI::Option* option : app_.get_options()) {
    if (!option->get_configurable()) continue;
    if (option->empty() && std::count(required_to_start_.begin(), required_to_start_.end(), option) != 0)
      std::cout << "# " << KeysOf(*option).front() << " is not set; a start needs it on the command line\n";
    for (const std::string& value : option->results()) {
      const char quote = value.find('"') == std::string::npos ? '"' : '\'';
      std::cout << KeysOf(*option).front() << " = " << quote << EscapeLine(value) << quote << '\n';
    }
  }
  std::cout << "# The configuration is valid.\n";
  return kExitOk;
}

}  // namespace cairn
