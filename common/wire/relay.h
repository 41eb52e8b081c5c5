// The messages of relayed writes (docs/reference/formats.md). Only the payload takes the detour: each member
// gets the mutation from the client, and answers the client.
//
//   client -> each member   kExpect {token}                    answered when the payload is there
//   client -> relay         kPush {token, targets} + payload
//   relay  -> each target   kPush {token} + payload
//   client -> each member   kMutateRelayed {token, mutation}   waits for the payload; answered like kMutate
//
// Thread-safety: values and pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "common/wire/messages.h"

namespace cairn::wire {

inline constexpr uint32_t kMaxRelayTargets = 16;

// Without a payload it says that none will come for `token`; with a zero token too, it is only a probe.
struct PushRequest {
  Uuid token;
  std::vector<ServerId> targets;  // distinct
};
// Sent as soon as the payload is queued for the targets.
struct PushReply {
  std::vector<ServerId> refused;  // targets that are unknown, unreachable or too far behind
};

// The reply has no fields. It also comes when the server stops waiting.
struct ExpectRequest {
  Uuid token;
};

// kNotFound in the reply: the payload is missing and nothing was applied.
struct MutateRelayedRequest {
  Uuid token;
  MutateRequest mutate;
};

Bytes Encode(const PushRequest& message);
Bytes Encode(const PushReply& message);
Bytes Encode(const ExpectRequest& message);
Bytes Encode(const MutateRelayedRequest& message);
Result<PushRequest> DecodePushRequest(std::span<const std::byte> meta);
Result<PushReply> DecodePushReply(std::span<const std::byte> meta);
Result<ExpectRequest> DecodeExpectRequest(std::span<const std::byte> meta);
Result<MutateRelayedRequest> DecodeMutateRelayedRequest(std::span<const std::byte> meta);

}  // namespace cairn::wire
