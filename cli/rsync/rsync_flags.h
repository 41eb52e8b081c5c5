// The command line of `cairn rsync`.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cli/rsync/rsync_operands.h"

namespace cairn::cli {

struct RsyncArguments {
  std::vector<std::string> paths, modes;
  std::optional<std::string> files_from, owner, least_size, most_size, backup_directory, suffix;
  std::string rate = "0";
  std::vector<std::pair<std::string, std::string>> rules;  // the flag and its value, in order
  bool from0 = false, recursive = false, compare = false, lists = false, quiet = false;
  bool backup = false, no_owner = false, no_group = false;
  bool progress = false, stats = false, human = false;
  RsyncOperands::Options operands;
  RsyncOptions options;
};

void AddRsyncFlags(CLI::App& rsync, RsyncArguments& arguments);
// Fills in `options` and `operands` from the flags' texts.
Status CompleteRsyncOptions(Context& context, RsyncArguments& arguments);

}  // namespace cairn::cli
