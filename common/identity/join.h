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

// The packaged master looks for the cluster key above its data directory.
inline constexpr char kPackagedState[] = "/var/lib/cairn";
// Appended to the path of a cluster key: the file that names its cluster.
inline constexpr char kClusterMarkSuffix[] = ".id";

struct JoinOptions {
  std::string directory;             // absolute; empty: the usual place for the caller and the role
  std::vector<std::string> masters;  // empty: those in the token
  std::function<bool()> give_up;
  // If set, a valid identity whose masters no longer answer is kept and gets the token's, and this is called.
  std::function<void()> on_moved;
};

// For the role master, the directory gets only cluster-key and its mark, and there is no certificate.
Result<Identity> Join(const proto::JoinToken& token, const JoinOptions& options);

}  // namespace cairn::identity
