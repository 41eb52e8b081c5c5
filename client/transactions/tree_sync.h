// Brings the content of a file or tree to the chunkservers' disks, before a transaction gives it a new name.
//
// Thread-safety: as the client.
#pragma once

#include <string>

#include "client/client.h"

namespace cairn::client {

Status SyncOneFile(Client& client, const Caller& caller, InodeId inode);

// Follows no symbolic link at the end. A path that leads nowhere is no error.
Status SyncTree(Client& client, const Caller& caller, const std::string& path);
// The same, but fails once if a power cut has rolled back some of its files (Client::ReportRollbacks).
Status SyncTreeToPublish(Client& client, const Caller& caller, const std::string& path);

// Whether a failure to resolve a path is a fact about that path, rather than trouble with the cluster.
bool IsPathError(StatusCode code);

}  // namespace cairn::client
