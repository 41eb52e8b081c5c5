// The identity with which a command administers a cluster.
//
// Thread-safety: any thread.
#pragma once

#include <cstdlib>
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

// An explicit identity disables the admin token, unless the token was given explicitly too.
inline bool MayShowToken(const Context& context) {
  const auto is_set = [](const char* name) {
    const char* value = std::getenv(name);
    return value != nullptr && *value != '\0';
  };
  if (!context.admin_token_file.empty()) return true;
  return context.identity.empty() && (!is_set("CAIRN_IDENTITY") || is_set("CAIRN_ADMIN_TOKEN_FILE"));
}

}  // namespace cairn::cli
