// What the client library counts, for the metrics endpoint. Thread-safety: as the registry's.
#pragma once

#include <memory>
#include <vector>

#include "common/metrics/metrics.h"
#include "fuse/file_system.h"

namespace cairn::fuse {

// The client must live longer than the handles.
std::vector<std::unique_ptr<metrics::Registry::Handle>> AddClientMetrics(metrics::Registry& registry,
                                                                         FileSystem& fs);

}  // namespace cairn::fuse
