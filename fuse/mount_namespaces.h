// Finds submounts by asking the kernel for its mount namespaces (Linux 6.12), at a cost that does not depend
// on the number of processes.
//
// Thread-safety: stateless.
#pragma once

#include <optional>
#include <string>

#include "common/status.h"

namespace cairn::fuse {

// The mount point of some mount whose parent is on `device` ("0:53"), as its own namespace names it. Fails if
// the kernel is too old or this process may not list all namespaces.
Result<std::optional<std::string>> SubmountInAnyNamespace(const std::string& device);

}  // namespace cairn::fuse
