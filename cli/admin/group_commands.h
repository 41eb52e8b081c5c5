// Commands about the masters of a cluster.
//
// Thread-safety: the main thread.
#pragma once

#include <string>

#include "cli/admin/admin_client.h"
#include "cli/core/context.h"

namespace cairn::cli {

// list, handover and remove, below `master`.
void RegisterGroupCommands(CLI::App& master, Context& context);
void RegisterVerifyMastersCommand(CLI::App& master, Context& context);

// A backup of the store of the master `name`, on its machine.
Result<proto::BackupResponse> BackUpMaster(AdminClient& admin, const std::string& name,
                                           const proto::BackupRequest& request);

}  // namespace cairn::cli
