// What the parts of a master process share across terms.
//
// Thread-safety: each member is constant after the start, or safe on any thread.
#pragma once

#include <functional>
#include <string>

#include "common/metrics/metrics.h"
#include "master/seed/digesting_store.h"
#include "master/service/admin_tokens.h"
#include "master/service/authority.h"
#include "master/service/lent.h"
#include "master/service/master_server.h"

namespace cairn::master {

class ServingTerm;

struct MasterContext {
  MasterContext(const MasterServerOptions& server_options, const Clock& server_clock)
      : options(server_options), clock(server_clock), tokens(server_options.admin_token) {}

  MasterServerOptions options;
  const Clock& clock;
  std::function<void(const Status&)> fail;  // the process cannot go on
  metrics::Registry registry;
  AdminTokens tokens;
  Lent<DigestingStore> store;  // absent while seeding replaces it
  Lent<ServingTerm> term;      // absent on a standby
  const std::shared_ptr<Authority> authority =
      std::make_shared<Authority>(options.core.security, store, clock);
};

}  // namespace cairn::master
