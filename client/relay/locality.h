// Whether bytes for a chunkserver cross this machine's network link. If not, relaying them saves nothing.
//
// Thread-safety: may be called from any thread. Never asks the name service.
#pragma once

#include <string>

#include "client/io/server_directory.h"

namespace cairn::client {

// A numeric address is compared with those of the interfaces; for a host name the machine ids decide.
bool IsRemote(const ServerEntry& server, const std::string& own_host_id);

}  // namespace cairn::client
