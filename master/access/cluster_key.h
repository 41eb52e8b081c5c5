// The cluster key: a private file on each master that seals the authority's secrets, so that neither etcd nor
// a backup reveals them (docs/operations/security.md). It has the admin token's format.
//
// Thread-safety: functions over the file system.
#pragma once

#include <string>

#include "common/status.h"
#include "master/runtime/options.h"

namespace cairn::master {

// The file that is read, or would be created.
std::string ClusterKeyPath(const SecurityOptions& options);
// kNotFound if there is none.
Result<std::string> ReadClusterKey(const SecurityOptions& options);
// The key is on disk when this returns.
Result<std::string> LoadOrMakeClusterKey(const SecurityOptions& options);
// Writes a new key_file. The former one is kept beside it, because older backups need it.
Result<std::string> ReplaceClusterKey(const SecurityOptions& options);
// Tells keys apart without revealing them.
std::string ClusterKeyId(const std::string& key);
// Adds what to do to the reason why the authority cannot be unsealed.
std::string ExplainMissingKey(const SecurityOptions& options, const Status& reason);

}  // namespace cairn::master
