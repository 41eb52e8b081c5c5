// What `cairn status` shows, as gauges for the metrics endpoint. Thread-safety: the endpoint's threads.
#pragma once

#include <memory>

#include "master/admin/admin_status.h"
#include "master/runtime/event_queue.h"

namespace cairn::metrics {
class Registry;
}

namespace cairn::master {

class StatusMetrics {
 public:
  // `inbox` and `admin` must outlive this; the core is asked at most once a second.
  StatusMetrics(metrics::Registry& registry, EventQueue* inbox, StatusAdmin* admin);
  ~StatusMetrics();

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace cairn::master
