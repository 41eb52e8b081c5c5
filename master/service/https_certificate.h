// The certificate of the console and the metrics endpoint: the operator's, or else one of the cluster's
// authority. Both are replaced without a restart.
//
// Thread-safety: any thread.
#pragma once

#include <memory>

#include "common/mutex.h"
#include "common/net/tls_context.h"

namespace cairn::master {

struct MasterContext;

class HttpsCertificate {
 public:
  explicit HttpsCertificate(const MasterContext& context) : context_(context) {}

  // Null while there is none. If a renewal fails, the previous certificate stays.
  std::shared_ptr<const net::TlsContext> Current();

 private:
  Result<std::shared_ptr<const net::TlsContext>> Issue() const;

  const MasterContext& context_;
  Mutex mu_;
  std::shared_ptr<const net::TlsContext> current_ CAIRN_GUARDED_BY(mu_);
  int64_t made_seconds_ CAIRN_GUARDED_BY(mu_) = 0;
};

}  // namespace cairn::master
