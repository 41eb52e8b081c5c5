// The identity with which a command administers a cluster.
//
// Thread-safety: any thread.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cli/core/context.h"
#include "common/identity/keyring.h"

namespace cairn::cli {

inline Result<std::shared_ptr<identity::Keyring>> OpenKeyring(const Context& context,
                                                              std::vector<std::string> masters) {
  return identity::Keyring::Open({.purpose = identity::Purpose::kAdministration,
                                  .directory = context.identity,
                                  .masters = std::move(masters)});
}

}  // namespace cairn::cli
