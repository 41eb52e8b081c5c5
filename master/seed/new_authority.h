// Replaces the authority in a stopped master's store, after the cluster key was lost or stolen.
//
// Thread-safety: one thread.
#pragma once

#include <string>

#include "common/status.h"
#include "master/runtime/options.h"

namespace cairn::master {

// Also replaces the cluster key and the admin token, and forgets all join tokens and joined identities.
// Files, volumes, local users and the mode stay. Repeat it after an interruption. Returns a report for
// people.
// With `options.secure`, an open cluster becomes enforced.
Result<std::string> ReplaceAuthority(const std::string& store_directory, const SecurityOptions& options,
                                     const std::string& admin_token_file);

// What the operator must know about security after a restore or rollback; empty: nothing.
std::string SecurityAfterRestore(const std::string& store_directory, const SecurityOptions& options);

}  // namespace cairn::master
