// Trades a token for an identity, and stores it. The key is saved before a master is asked, so an interrupted
// join can be repeated with the same token.
//
// Thread-safety: any thread. The call blocks.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/identity/store.h"
#include "proto/cairn/identity.pb.h"

namespace cairn::identity {

struct JoinOptions {
  std::string directory;             // absolute; empty: the usual place for the caller and the role
  std::vector<std::string> masters;  // empty: those in the token
  std::function<bool()> give_up;
};

// For the role master, the directory gets only the file cluster-key, and the result has no certificate.
Result<Identity> Join(const proto::JoinToken& token, const JoinOptions& options);

}  // namespace cairn::identity
