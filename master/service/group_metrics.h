// Gauges about the masters and etcd. Every master reports its own role and whether it reaches etcd. Only the
// leader reports on the members, so that a query over all masters counts each member once.
//
// Thread-safety: `source` is called from the endpoint's threads.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "common/metrics/metrics.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class GroupMetrics {
 public:
  GroupMetrics(metrics::Registry& registry, const std::function<proto::MasterGroupStatus()>& source);

 private:
  std::vector<std::unique_ptr<metrics::Registry::Handle>> handles_;
};

}  // namespace cairn::master
