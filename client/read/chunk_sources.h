// Lists the chunks of a file with the servers that a read would ask.
//
// Thread-safety: called with the file lock, which it releases while it waits.
#pragma once

#include <cstdint>
#include <map>

#include "client/layout/layout_cache.h"
#include "client/layout/read_source.h"
#include "client/write/flusher.h"
#include "client/write/write_view.h"

namespace cairn::client {

// See FileData::Sources.
Result<std::map<uint64_t, ReadSource>> ListChunkSources(const FileShape& shape, const LeaseState& lease,
                                                        LayoutCache& layout, Flusher& flusher,
                                                        const WriteView& view)
    CAIRN_REQUIRES(FileRole::kLock);

}  // namespace cairn::client
