// Finds out who asks, in which volume, and for which object.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "s3/api/call.h"
#include "s3/store/cluster.h"

namespace cairn::s3 {

struct GatewayOptions {
  std::vector<std::string> domains;       // BUCKET.DOMAIN names a bucket
  std::vector<std::string> cors_origins;  // for buckets without rules of their own
  uint32_t umask = 022;
  bool https = false;
  size_t turns = 256;  // of each tenant
  size_t max_connections = 0;
};

class Doorkeeper {
 public:
  Doorkeeper(const GatewayOptions* options, Cluster* cluster, DocumentBudgets* budgets)
      : options_(*options), cluster_(*cluster), budgets_(*budgets) {}

  ObjectName NameOf(const Request& request) const;
  // Sets `key_id` as soon as the key is known to exist.
  Result<Admission> Admit(Exchange& exchange, std::string* key_id) const;
  // For a request that was not admitted, such as a preflight: the volume of its URL's key or of its host
  // name, or else any.
  Result<std::vector<Volume>> PossibleVolumes(const Request& request) const;

 private:
  std::string BucketInHost(const Request& request) const;
  // Null if no volume has that name among its public ones.
  const ServedVolume* VolumeAtHost(const Request& request, const std::vector<ServedVolume>& volumes) const;
  Status AdmitAnonymous(Request& request, Admission* admission) const;
  Status AdmitForm(Exchange& exchange, Admission* admission, std::string* key_id) const;

  const GatewayOptions& options_;
  Cluster& cluster_;
  DocumentBudgets& budgets_;
};

}  // namespace cairn::s3
