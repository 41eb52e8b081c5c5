// The path operands of a file command: their options, their patterns, and the loop over them.
//
// Thread-safety: the command's thread only.
#pragma once

#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "cli/files/location.h"

namespace CLI {
class Option;
}

namespace cairn::cli {

struct Operands {
  std::vector<std::string> arguments = {};
  bool literal = false;
  // Whether a pattern may consist of brackets alone. Commands that change files ask for --glob first: a
  // repeated `rm -f '/report[1]'` must not remove /report1.
  bool brackets_alone = false;
  bool reading = false;  // see Sessions::Get
};

// Both add the positional option, which they return, and the flags for patterns. Reading defaults to "/".
CLI::Option* AddPathsToRead(CLI::App& command, Operands& operands);
CLI::Option* AddPathsToChange(CLI::App& command, Operands& operands);

// Expands all patterns, then runs `work` on each path. Reports each failure under the command's name and
// continues until interrupted.
using PathWork = std::function<Status(const ClusterPath&)>;
void ForEachPath(Context& context, const char* command, const Operands& operands, const PathWork& work);
// The two halves of that, for a command that needs the whole list or the sessions.
std::vector<ClusterPath> OpenOperands(Context& context, const char* command, Sessions& sessions,
                                      const Operands& operands);
void ForEachPath(Context& context, const char* command, const std::vector<ClusterPath>& paths,
                 const PathWork& work);

// Adds -h for sizes such as 1.5G, which leaves only --help for help.
void AddHumanFlag(CLI::App& command, bool& human);
// Which of these flags, which override one another, came last; empty if none was given.
std::string_view LastFlag(const CLI::App& command, std::initializer_list<std::string_view> flags);

// Asks on standard error and reads a line of standard input. Only "y..." agrees.
bool UserAgrees(Context& context, const std::string& question);
// Whether somebody is there to answer a question that no flag asked for.
bool UserIsPresent(const Context& context);
bool IsWriteProtected(const ClusterPath& where, const client::Attributes& attr);

}  // namespace cairn::cli
