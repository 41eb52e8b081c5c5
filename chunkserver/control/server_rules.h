// The chunkserver's rules that the simulator breaks, to show that they are needed. No flag reaches them.
//
// Thread-safety: values.
#pragma once

#include <cstdint>

namespace cairn::chunkserver {

enum class ServerRule : uint8_t {
  kNone,
  kForgottenIsClosed,  // no writer begins in epochs about which the master has asked
  kStartAwaitsMaster,  // no writer is served before the master could give a disk that was read-only its floor
};

struct ServerRules {
  ServerRule broken = ServerRule::kNone;
  constexpr bool Hold(ServerRule rule) const { return broken != rule; }
};

}  // namespace cairn::chunkserver
