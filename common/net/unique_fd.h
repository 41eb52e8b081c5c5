// Owns a file descriptor of any kind and closes it. A negative number, as from a failed open(2), means none.
//
// Thread-safety: one thread at a time.
#pragma once

#include "common/net/socket.h"

namespace cairn {

using UniqueFd = net::Socket;

}  // namespace cairn
