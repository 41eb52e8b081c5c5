// An identity in use: its TLS context, and when to renew it.
//
// Thread-safety: immutable.
#pragma once

#include <cstdint>
#include <memory>

#include "common/identity/store.h"
#include "common/net/tls_context.h"
#include "proto/cairn/identity.pb.h"

namespace cairn::identity {

struct HeldIdentity {
  using Ptr = std::shared_ptr<const HeldIdentity>;

  // The wall clock tells how much of its life is left. One that seems to be from the future is due.
  static Result<Ptr> FromDisk(Identity identity);
  // Just issued, so half its life from now counts, whatever the wall clock says.
  static Result<Ptr> Fresh(Identity identity);

  proto::JoinRequest RenewalRequest() const;
  // Of a joined identity. Also stores the certificate, if its directory is writable.
  Result<Ptr> Renewed(const proto::JoinReply& reply) const;

  const security::Principal& principal() const { return identity.facts.principal; }
  bool local() const { return identity.directory.empty(); }

  Identity identity;
  std::shared_ptr<const net::TlsContext> context;
  int64_t renew_ns = 0;       // Clock::NowNanos
  int64_t renew_wall_ns = 0;  // the same moment, unless the wall clock is corrected
};

}  // namespace cairn::identity
