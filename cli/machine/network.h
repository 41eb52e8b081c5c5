// This machine's name, address and ports. Nothing here sends a packet, except to the name service.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

std::string ShortHostName();
// The address from which it reaches one of `masters`. Failing that, the default route's, or its only one.
Result<std::string> ChooseOwnAddress(const std::vector<std::string>& masters);
// Checks that `host` is an address at which other machines can reach this one.
Status CheckOwnAddress(const std::string& host);
Status CheckPeerAddress(const std::string& host);
// All interfaces, with IPv6 if `host` needs it.
std::string ListenAddressFor(const std::string& host, uint16_t port);
Status CheckPortIsFree(const std::string& listen_address, const std::string& user);

}  // namespace cairn::cli
