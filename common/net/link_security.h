// How this process secures its connections within one cluster. Options that hold a null pointer to it mean
// plaintext.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "common/security/principal.h"
#include "common/status.h"

namespace cairn::net {

class TlsContext;

class LinkSecurity {
 public:
  virtual ~LinkSecurity() = default;

  // The context for a connection to this master; null: plaintext. May block, to find or renew an identity.
  virtual Result<std::shared_ptr<const TlsContext>> ForMaster(const std::string& address, int64_t timeout_ms,
                                                              const std::function<bool()>& give_up) = 0;
  // The present identity, or null. Never blocks.
  virtual std::shared_ptr<const TlsContext> context() const = 0;
  // Connections to chunkservers use TLS exactly when this is kEnforced. Cheap enough for every request.
  virtual security::Mode mode() const = 0;
  // A peer refused the certificate, perhaps as expired by its own clock: it is renewed soon. Never blocks.
  virtual void Refused() {}
};

}  // namespace cairn::net
