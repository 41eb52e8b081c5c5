// The last good addresses of host names, so that a dead or slow name service stops no connection to a known
// host. Every use asks the name service again, in the background. There is one cache in a process; a forked
// child starts with an empty one.
//
// Thread-safety: any thread.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/net/address.h"

namespace cairn::net {

// As Resolve. For a known name it waits at most 100 ms; for another, until `give_up`, which may be null.
Result<std::vector<SocketAddress>> ResolveCached(const HostPort& where,
                                                 const std::function<bool()>& give_up = nullptr);

// Learns "host:port" before it is needed. Never blocks. Does nothing in a process that has not connected to
// anything yet.
void PrefetchAddress(const std::string& address);

// The hosts in use for which the name service has failed or been silent for a while.
std::vector<std::string> UnresolvedHosts();

void ForgetHost(const std::string& host);

}  // namespace cairn::net
