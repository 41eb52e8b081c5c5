// The command line of a daemon: flags with units, --config and --check-config.
//
//   CLI::App app(...);
//   DaemonFlags parser(app, "cairn-master");
//   parser.AddQuantity("--session-lease-ms", lease_ms, kMillisecondsFlag, "help", 1000, 10 *
//   kMillisPerMinute); if (const auto exit_code = parser.Parse(argc, argv, validate)) return *exit_code;
//
// Every flag is also a key of the configuration file. The command line overrides the file.
//
// Thread-safety: one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/flag_value.h"
#include "common/quantity.h"

namespace CLI {  // NOLINT(readability-identifier-naming)
class App;
class Option;
}  // namespace CLI

namespace cairn {

// Units are multiples of a byte, a byte per second or a millisecond.
struct FlagUnit {
  const char* type_name;
  Result<uint64_t> (*parse)(std::string_view, const QuantityOptions&);
  std::string (*format)(uint64_t);
  uint64_t bare;        // of a number without a unit
  uint64_t stored = 1;  // of the variable
};
inline constexpr FlagUnit kKibFlag{"SIZE", ParseSize, ExactSize, 1 << 10};
inline constexpr FlagUnit kMibFlag{"SIZE", ParseSize, ExactSize, 1 << 20};
inline constexpr FlagUnit kBytesPerSecondFlag{"RATE", ParseRate, ExactRate, 1};
inline constexpr FlagUnit kMibPerSecondFlag{"RATE", ParseRate, ExactRate, 1 << 20};
inline constexpr FlagUnit kMillisecondsFlag{"TIME", ParseMilliseconds, ExactDuration, 1};
inline constexpr FlagUnit kSecondsFlag{"TIME", ParseSeconds, ExactDuration, kMillisPerSecond,
                                       kMillisPerSecond};
inline constexpr FlagUnit kHoursFlag{"TIME", ParseMilliseconds, ExactDuration, kMillisPerHour};

class DaemonFlags {
 public:
  DaemonFlags(CLI::App& app, std::string program);
  DaemonFlags(const DaemonFlags&) = delete;
  DaemonFlags& operator=(const DaemonFlags&) = delete;

  // The variable's present value is the default. The bounds are bytes, bytes per second or milliseconds.
  template <typename Integer>
  CLI::Option* AddQuantity(const std::string& name, Integer& variable, const FlagUnit& unit,
                           const std::string& help, uint64_t minimum = 0,
                           uint64_t maximum = std::numeric_limits<Integer>::max()) {
    return AddQuantityOption(unit, help, {.name = name, .minimum = minimum, .maximum = maximum},
                             static_cast<uint64_t>(variable),
                             [&variable](uint64_t value) { variable = static_cast<Integer>(value); });
  }
  void AddLogLevel(std::string& level);
  // Requires an option, but not with --check-config: a unit file or fstab usually supplies it.
  void RequireToStart(CLI::Option* option);
  // Prints a warning, with file and line while a key of the file is being applied.
  WarningSink warn() const;

  // `validate` checks the values together, and changes nothing outside the process. Returns the exit code if
  // the program is done (help, --check-config, an error), and nothing if it should start.
  std::optional<int> Parse(int argc, const char* const* argv, const std::function<Status()>& validate);
  bool check_only() const { return check_only_; }
  // After Parse.
  std::vector<FlagValue> Values() const;

 private:
  class FileReader;

  CLI::Option* AddQuantityOption(const FlagUnit& unit, const std::string& help,
                                 const QuantityOptions& options, uint64_t initial,
                                 const std::function<void(uint64_t)>& store);

  CLI::App& app_;
  const std::string program_;
  std::vector<CLI::Option*> required_to_start_;
  bool check_only_ = false;
  std::string location_;                             // "FILE:LINE: ", or empty
  std::map<const CLI::Option*, std::string> lines_;  // "FILE:LINE" of those that the file set
};

}  // namespace cairn
