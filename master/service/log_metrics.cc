#include "master/service/log_metrics.h"

namespace cairn::master {

LogMetrics::LogMetrics(metrics::Registry& registry, const Lent<Replicator>& replicator) {
  using Counters = ReplicationCounters;
  const auto total = [&](const char* name, const char* help, std::atomic<uint64_t> Counters::* counter,
                         double unit = 1) {
    handles_.push_back(registry.AddTotal(name, help, [&replicator, counter, unit] {
      std::vector<metrics::Sample> samples;
      if (const auto log = replicator.Borrow())
        samples.push_back({{}, static_cast<double>(log->counters().*counter) * unit});
      return samples;
    }));
  };
  total("cairn_master_etcd_appends_total", "Batches that this master appended to the log in etcd",
        &Counters::appends);
  total("cairn_master_etcd_append_bytes_total", "Size of the appended batches", &Counters::append_bytes);
  total("cairn_master_etcd_append_seconds_total", "Time spent waiting for appends", &Counters::append_nanos,
        1e-9);
  total("cairn_master_tail_commits_total", "Batches that were answered once every master's tail held them",
        &Counters::tail_commits);
  total("cairn_master_tail_fallbacks_total",
        "Batches that went to etcd because a master did not confirm them", &Counters::tail_fallbacks);
  total("cairn_master_tail_seconds_total", "Time spent waiting for the tails", &Counters::tail_nanos, 1e-9);
  total("cairn_master_etcd_requests_total",
        "Transactions sent to etcd: appends, heartbeats, polls and reports", &Counters::etcd_requests);
  total("cairn_master_etcd_errors_total", "Requests to etcd that failed or timed out",
        &Counters::etcd_errors);
}

}  // namespace cairn::master
