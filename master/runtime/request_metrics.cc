#include "master/runtime/request_metrics.h"

#include "proto/cairn/session.pb.h"

namespace cairn::master {

void RequestMetrics::Answered(int op, int64_t taken_up_ns, bool ok) {
  if (registry_ == nullptr || taken_up_ns == 0 || op <= 0 || static_cast<size_t>(op) >= kinds_.size()) return;
  Kind& kind = kinds_[static_cast<size_t>(op)];
  if (kind.latency == nullptr) {
    const auto* field = proto::Request::descriptor()->FindFieldByNumber(op);
    const metrics::Labels labels = {{"op", field == nullptr ? "unknown" : field->name()}};
    kind.latency = &registry_->GetHistogram("cairn_master_request_seconds",
                                            "Latency of client requests, including waits for other "
                                            "clients and for chunkservers",
                                            labels);
    kind.refused = &registry_->GetCounter("cairn_master_requests_refused_total",
                                          "Requests answered with an error", labels);
  }
  kind.latency->Record(clock_->NowNanos() - taken_up_ns);
  if (!ok) kind.refused->Add();
}

void RequestMetrics::RoundEnded(int64_t began_ns) {
  if (registry_ == nullptr) return;
  if (rounds_ == nullptr) rounds_ = &registry_->GetHistogram("cairn_master_round_seconds", "Rounds of the core thread; a new request waits for the end of one");
  rounds_->Record(clock_->NowNanos() - began_ns);
}

void RequestMetrics::OverBudget(uint64_t rounds) {
  if (registry_ != nullptr) registry_->GetCounter("cairn_master_rounds_over_budget_total", "Rounds that touched more metadata keys than their limit").Add(rounds);
}

void RequestMetrics::Recalled(size_t leases) {
  if (registry_ == nullptr) return;
  if (recalls_ == nullptr)
    recalls_ = &registry_->GetCounter("cairn_master_lease_recalls_total", "Leases recalled from clients");
  recalls_->Add(leases);
}

void RequestMetrics::LeftBehind(uint32_t server, uint64_t writers) {
  if (registry_ == nullptr) return;
  registry_->GetCounter("cairn_master_stragglers_total", "Writers that went on without this chunkserver: it was slow, away, or refused",
                        {{"server", "cs" + std::to_string(server)}}).Add(writers);
}

}  // namespace cairn::master
