// Recognizes chunkservers that send heartbeats but do not get their work done.
//
// Thread-safety: core thread only.
#pragma once

#include "common/ids.h"

namespace cairn::master {

class Commander;
class ServerRegistry;

// The server reports a hung disk, or still owes the answer to a command that timed out. The second sign is
// the only one that older chunkservers give. The master does not know which disk holds a chunk, so one hung
// disk counts for the whole server.
bool IsHung(const ServerRegistry& servers, const Commander& commander, ServerId server);

}  // namespace cairn::master
