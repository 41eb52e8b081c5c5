// The counters of the replicated log, for the metrics endpoint. They restart when a master has been seeded.
//
// Thread-safety: read on the endpoint's threads.
#pragma once

#include <memory>
#include <vector>

#include "common/metrics/metrics.h"
#include "master/replication/replicator.h"
#include "master/service/lent.h"

namespace cairn::master {

class LogMetrics {
 public:
  // Both must outlive this.
  LogMetrics(metrics::Registry& registry, const Lent<Replicator>& replicator);

 private:
  std::vector<std::unique_ptr<metrics::Registry::Handle>> handles_;
};

}  // namespace cairn::master
