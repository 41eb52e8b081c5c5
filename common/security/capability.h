// Signs and verifies chunk capabilities (docs/design/security.md). The holder is signed but not sent: the
// chunkserver takes it from the connection's certificate, so a copied capability is useless.
//
// Thread-safety: one thread at a time.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/security/hmac.h"
#include "common/security/principal.h"
#include "common/wire/capabilities.h"

namespace cairn::security {

// Chunkservers get only derived keys, from which no other generation follows.
std::string DeriveCapabilityKey(std::string_view root_secret, uint64_t generation);

class CapabilityKey {
 public:
  // `key` is not empty.
  CapabilityKey(uint64_t generation, std::string_view key) : generation_(generation), hmac_(key) {}

  uint64_t generation() const { return generation_; }
  // Fills in the generation and the MAC.
  wire::Capability Sign(const Principal& holder, wire::Capability capability);
  bool Verify(const Principal& holder, const wire::Capability& capability);

 private:
  std::array<uint8_t, 16> MacOf(const Principal& holder, const wire::Capability& capability);

  uint64_t generation_;
  HmacSha256 hmac_;
};

}  // namespace cairn::security
