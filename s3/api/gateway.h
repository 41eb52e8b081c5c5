// Authenticates a request, runs its operation, and answers, logs and counts its errors.
//
// Thread-safety: any thread.
#pragma once

#include "common/metrics/metrics.h"
#include "s3/api/call.h"
#include "s3/store/cluster.h"

namespace cairn::s3 {

struct GatewayOptions {
  std::vector<std::string> domains;  // BUCKET.DOMAIN names a bucket
  uint32_t umask = 022;
};

class Gateway {
 public:
  Gateway(GatewayOptions options, Cluster* cluster, metrics::Registry* registry);

  // A Server::Handler.
  void Serve(Exchange& exchange, const Status& head);

 private:
  struct Trace {
    const char* operation = "Unknown";
    std::string key_id = "-";
  };

  Status Run(Exchange& exchange, Trace* trace);
  std::string BucketInHost(std::string_view host) const;

  const GatewayOptions options_;
  Cluster& cluster_;
  metrics::Registry& registry_;
  metrics::Counter& received_bytes_;
  metrics::Counter& sent_bytes_;
  std::atomic<uint64_t> next_request_id_;
  std::atomic<uint64_t> xml_bytes_{0};
};

}  // namespace cairn::s3
