// Where the command line and the library look for a cluster when none is named.
//
// Thread-safety: functions over the environment and the file system.
#pragma once

#include <string>
#include <vector>

#include "common/config/config_text.h"
#include "common/identity/store.h"
#include "common/input_text.h"

namespace cairn::config {

// Empty if the variable is not set.
std::string Environment(const char* name);

// The user's file (empty without a home directory), then the machine's.
std::vector<std::string> ConfigFiles();
// A file that cannot be read counts as empty.
ClientConfig ReadClientConfig(const std::string& path, const WarningSink& warn);

// The masters of CAIRN_MASTER, of a named identity, or of a configuration file, in this order. May be empty.
Result<std::vector<std::string>> ConfiguredMasters(const std::string& identity_directory,
                                                   identity::Purpose purpose, const WarningSink& warn);

// Root: /var/lib/cairn/local; others: $XDG_DATA_HOME/cairn or ~/.local/share/cairn.
std::string DefaultLocalDirectory();

}  // namespace cairn::config
