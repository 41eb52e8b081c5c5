// Finding the cluster that a command means.
// Order: the cairn:// URL itself, --master, CAIRN_MASTER, --identity, ~/.config/cairn/config, /etc/cairn/cairn.conf, the
// local cluster, the joined cluster. A config file has lines `master = host:port` (several, separated by commas, are tried in
// turn); # begins a comment. Thread-safety: pure functions over the environment and the file system.
#pragma once

#include <string>
#include <vector>

#include "cli/core/context.h"
#include "common/config/default_cluster.h"
#include "common/status.h"

namespace cairn::cli {

using config::ClientConfig;
using config::DefaultLocalDirectory;
using config::kDefaultMasterPort;
using config::NormalizeAddress;
using config::ParseClientConfig;
using config::ParseMasters;

// `cairn --check-config`: reports on the file, or on the usual ones if `path` is empty. Contacts no server.
void CheckConfig(Context& context, const std::string& path);

// The masters that a command means when its arguments name none.
Result<std::vector<std::string>> FindMasters(const Context& context);

class LocalLayout;
bool IsMasterOf(const LocalLayout& layout, const std::string& master);

// The administrator's token for these masters: out of the file that the arguments name, or CAIRN_ADMIN_TOKEN_FILE, or
// `admin_token_file = path` of the config file whose `master` these are; otherwise of the local cluster, if they are its master, or of
// the master that a package runs on this machine, if they are on it: a token is shown to no master that it was not meant for. An error
// says where to put it.
Result<std::string> FindAdminToken(const Context& context, const std::vector<std::string>& masters);

std::string LocalDirectory(const Context& context);

}  // namespace cairn::cli
