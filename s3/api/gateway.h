// Runs the operation of a request, and answers, logs and counts its errors.
//
// Thread-safety: any thread.
#pragma once

#include <map>

#include "common/metrics/metrics.h"
#include "s3/api/call.h"
#include "s3/api/doorkeeper.h"
#include "s3/store/cluster.h"

namespace cairn::s3 {

class Gateway {
 public:
  Gateway(GatewayOptions options, Cluster* cluster, metrics::Registry* registry);

  // A Server::Handler.
  void Serve(Exchange& exchange, const Status& head);

 private:
  struct Trace {
    const char* operation = "Unknown";
    std::string key_id = "-";
    bool cors_applied = false;
  };

  Status Run(Exchange& exchange, Trace* trace);
  Status RunAdmitted(Exchange& exchange, Admission& admission, Share& share, Trace* trace);
  Share& ShareOf(const proto::AccessKey& key);
  bool AddCorsHeaders(const BucketSettings& settings, Exchange& exchange) const;
  // Without an admission, by the rules of any bucket that may be meant. The answers that matter are to
  // admitted requests, and follow their own bucket's.
  Result<bool> GuessCorsHeaders(Exchange& exchange);
  Status AnswerPreflight(Exchange& exchange);

  const GatewayOptions options_;
  Cluster& cluster_;
  metrics::Registry& registry_;
  metrics::Counter& received_bytes_;
  metrics::Counter& sent_bytes_;
  std::atomic<uint64_t> next_request_id_;
  DocumentBudgets budgets_;
  const Doorkeeper doorkeeper_{&options_, &cluster_, &budgets_};
  const CorsRules default_cors_ = RulesForOrigins(options_.cors_origins);
  SettingsCache settings_;
  std::atomic<size_t> requests_{0};
  Mutex mu_;
  std::map<std::pair<uint64_t, bool>, Share> shares_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::s3
