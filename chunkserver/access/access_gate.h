// Decides which requests of one connection are served (docs/design/security.md). Every frame passes here
// first, so nothing behind the gate knows of capabilities.
//
// Thread-safety: use on the connection's loop.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "chunkserver/access/access_policy.h"
#include "common/net/frame_connection.h"
#include "common/net/tls_context.h"
#include "common/security/capability.h"
#include "common/wire/capabilities.h"

namespace cairn::chunkserver {

class AccessGate {
 public:
  struct Verdict {
    Status refusal;  // ok: serve the request
    bool disconnect = false;
    // The file data that the request moves, if its capability is for a single chunk.
    uint64_t volume = 0;
    uint64_t bytes = 0;
  };

  // Without a policy everybody is served.
  explicit AccessGate(AccessPolicy* policy) : policy_(policy) {}

  // `peer` is null for plaintext. Takes the capabilities off the frame, whose meta part then lasts until the
  // next call. Errors are kMalformed.
  //
  // A seal or flush may cover many files, and losing one must not fail the others. If only some of its items
  // are refused, their chunk ids become zero.
  Result<Verdict> Check(const net::TlsPeer* peer, net::Frame& frame, int64_t now_ns);
  bool enforced() const { return policy_ != nullptr && policy_->enforced(); }

 private:
  Result<Verdict> Decide(const net::TlsPeer* peer, const std::optional<wire::Envelope>& envelope,
                         net::Frame& frame, int64_t now_ns);
  Status CheckPeer(const net::TlsPeer* peer);
  Status CheckValid(const security::Principal& holder, const wire::Envelope& envelope, int64_t now_ns);
  Result<Verdict> Match(const wire::Envelope& envelope, const wire::Needs& needs, net::Frame& frame);

  AccessPolicy* const policy_;
  uint64_t version_ = 0;  // of rules_
  std::shared_ptr<const AccessPolicy::Rules> rules_;
  std::map<uint64_t, security::CapabilityKey> keys_;  // those of rules_ that were used
  std::optional<wire::Capability> verified_;          // last; a stream shows the same one again and again
  std::optional<uint32_t> refused_round_;             // see wire::Envelope
  wire::Bytes rewritten_;
};

}  // namespace cairn::chunkserver
