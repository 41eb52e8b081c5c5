// Brings the content of a file or tree to the chunkservers' disks, before a transaction gives it a new name
// or a command reports success. Many files are synced by syncing all disks. If a server is down or does not
// confirm that in time, each file is synced singly, which needs only its own write quorum.
//
// Thread-safety: as the client.
#pragma once

#include <span>
#include <string>

#include "client/client.h"

namespace cairn::client {

Status SyncOneFile(Client& client, const Caller& caller, InodeId inode);

// Files that this client wrote and closed, with its other changes. A file that is gone is no error.
Status SyncFiles(Client& client, const Caller& caller, std::span<const InodeId> files);

// Follows no symbolic link at the end. A path that leads nowhere is no error.
Status SyncTree(Client& client, const Caller& caller, const std::string& path);
// The same, but fails once if a power cut has rolled back some of its files (Client::ReportRollbacks).
Status SyncTreeToPublish(Client& client, const Caller& caller, const std::string& path);

// Whether SyncEverything failed for a server that the files in question may not need.
bool IsUnconfirmedSync(StatusCode code);
// Whether a failure to resolve a path is a fact about that path, rather than trouble with the cluster.
bool IsPathError(StatusCode code);

}  // namespace cairn::client
