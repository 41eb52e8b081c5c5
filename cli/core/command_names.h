// Names of commands and options: synonyms, and suggestions for those that do not exist.
//
// Thread-safety: one thread.
#pragma once

#include <span>
#include <string>

namespace CLI {
class App;
}

namespace cairn::cli {

// Makes `ls` and `list` synonyms in every command group.
void AddListAliases(CLI::App& group);

// How far the words of a command line lead into the tree of commands. Options are skipped.
struct NamedCommand {
  const CLI::App* command = nullptr;
  std::string path;     // "cairn server drain"
  size_t end = 0;       // index of the word after the command's name
  std::string problem;  // set if a word that should name a command does not
};
NamedCommand FindNamedCommand(const CLI::App& app, std::span<const std::string> words);

// After a parse of `words` that failed or asked for help: which name is wrong, and what may have been meant.
// Empty if no name is at fault.
std::string ExplainWrongName(const CLI::App& app, std::span<const std::string> words);

}  // namespace cairn::cli
