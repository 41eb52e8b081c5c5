// How requests of the data plane show capabilities, and which they need (docs/reference/formats.md).
//
// Thread-safety: values and pure functions.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "common/wire/messages.h"

namespace cairn::wire {

inline constexpr size_t kCapabilityBytes = 49;
inline constexpr size_t kMaxCapabilitiesAsked = 256;  // of the master, in one request

// Bits. On the wire: do not change the values.
enum class Right : uint8_t {
  kSync = 0,  // flush and query; every capability for the chunk has it
  kRead = 1,
  kWrite = 2,
  kCluster = 4,  // everything, with every chunk
};

struct Need {
  Right right = Right::kRead;
  ChunkId chunk;
  Epoch epoch;
  bool any_epoch = false;
};

struct Capability {
  void Allow(Right right) { rights |= static_cast<uint8_t>(right); }
  bool Has(Right right) const { return right == Right::kSync || (rights & static_cast<uint8_t>(right)) != 0; }
  bool Covers(const Need& need) const;
  bool operator==(const Capability&) const = default;

  uint64_t generation = 0;  // of the key
  uint8_t rights = 0;
  uint64_t volume = 0;
  ChunkId chunk;
  Epoch epoch;  // the only one in which it may write
  std::array<uint8_t, 16> mac{};
};

// The meta part of a request whose type has kCapabilityBit.
struct Envelope {
  // Once a server has refused an ordered request with kCapabilityExpired, it refuses the connection's later
  // ones too, until this number rises. So nothing overtakes a request that is sent again.
  uint32_t round = 0;
  std::vector<Capability> capabilities;  // in the order of the needs that they cover
  std::span<const std::byte> meta;       // of the request itself
};

struct Needs {
  std::vector<Need> needs;  // of a batch: one per item
  bool continues = false;   // it only continues, syncs or seals epochs that have begun
  uint64_t bytes = 0;       // of file content that it reads or writes
};

Bytes Encode(const Capability& capability);
Bytes Encode(const Envelope& envelope);
Result<Capability> DecodeCapability(std::span<const std::byte> bytes);
// The result points into `meta`.
Result<Envelope> UnwrapCapabilities(std::span<const std::byte> meta);

// kMalformed if the type is unknown or the request does not decode.
Result<Needs> NeedsOf(MessageType type, std::span<const std::byte> meta);
// Whether a server carries it out in order with the connection's other changes.
bool IsOrdered(MessageType type);
// Greetings, and payloads on their way to a relayed mutation, name no chunk.
bool TakesCapabilities(MessageType type);

// The reply that refuses a request. Precondition: TakesCapabilities, or kHello.
Bytes EncodeRefusal(MessageType type, const Status& why);
bool SaysCapabilityExpired(std::span<const std::byte> reply);

}  // namespace cairn::wire
