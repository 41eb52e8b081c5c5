// Resolved addresses in gRPC's syntax. Given a name, gRPC would ask DNS itself, past nsswitch.conf, and would
// take a host called "unix" or "dns" for a URI scheme.
//
// Thread-safety: a pure function.
#pragma once

#include <string>
#include <vector>

#include "common/net/address.h"

namespace cairn::net {

// A list has one family, so a mixed one uses IPv4-mapped addresses.
std::string GrpcTarget(const std::vector<SocketAddress>& addresses);

}  // namespace cairn::net
