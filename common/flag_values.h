// Corrections to how CLI11 reads and reports the values of flags, for every program.
//
// CLI11 reads `--exclude=` as `--exclude`, and takes the next word for the value. Such a word gets a mark at
// its end, which the option that receives it takes off. It thus stays whole where it is an operand or
// another flag's value, and only CLI11 decides which it is.
//
//   UnmarkEmptyValues(app);  // once all options are there
//   MarkEmptyValues(command, words);
//   app.parse(...);
//
// Thread-safety: as the app given.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace CLI {  // NOLINT(readability-identifier-naming)
class App;
}

namespace cairn {

// No argument of a process can contain it.
inline constexpr std::string_view kEmptyValueMark{"\0", 1};

// Marks each `--NAME=` for which `command` or one of its parents has an option that takes a value.
void MarkEmptyValues(const CLI::App& command, std::span<std::string> words);

// Covers the subcommands too. Numeric options refuse `--NAME=`, which they would read as 0, and so does
// the option that names the configuration file.
void UnmarkEmptyValues(CLI::App& app);

// Rewords the error of a CLI::Range check. Other messages are returned as they are.
std::string DescribeRangeError(const std::string& message);

}  // namespace cairn
