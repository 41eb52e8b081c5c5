// Reads a chunk that belongs to no file, through the master.
//
// Thread-safety: as the AdminClient.
#pragma once

#include <string>
#include <vector>

#include "cli/admin/admin_client.h"

namespace cairn::cli {

// Its newest replica on these servers. For a fragment's id, or without a replica, it decodes the newest
// stripe.
Result<std::string> ReadSetAsideChunk(Context& context, AdminClient& admin,
                                      const std::vector<uint32_t>& servers, ChunkId stored);

}  // namespace cairn::cli
