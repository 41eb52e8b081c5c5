#include "common/security/capability.h"

#include <openssl/crypto.h>

#include <cstring>

namespace cairn::security {

std::string DeriveCapabilityKey(std::string_view root_secret, uint64_t generation) {
  return HmacSha256(root_secret).Of("cairn capability key " + std::to_string(generation));
}

wire::Capability CapabilityKey::Sign(const Principal& holder, wire::Capability capability) {
  capability.generation = generation_;
  capability.mac = MacOf(holder, capability);
  return capability;
}

bool CapabilityKey::Verify(const Principal& holder, const wire::Capability& capability) {
  const auto mac = MacOf(holder, capability);
  return CRYPTO_memcmp(mac.data(), capability.mac.data(), mac.size()) == 0;
}

std::array<uint8_t, 16> CapabilityKey::MacOf(const Principal& holder, const wire::Capability& capability) {
  // 48 bytes fit one block of SHA-256.
  const std::array<uint64_t, 6> fields = {holder.id,
                                          static_cast<uint64_t>(holder.role) << 8 | capability.rights,
                                          capability.generation,
                                          capability.volume,
                                          capability.chunk.value(),
                                          capability.epoch.value()};
  const std::string full = hmac_.Of({reinterpret_cast<const char*>(fields.data()), sizeof fields});
  std::array<uint8_t, 16> mac{};
  std::memcpy(mac.data(), full.data(), mac.size());
  return mac;
}

}  // namespace cairn::security
