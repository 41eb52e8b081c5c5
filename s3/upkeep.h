// The gateway's periodic work: expired objects and uploads, idle sessions and a renewed certificate.
//
// Thread-safety: it has its own threads, which end with it.
#pragma once

#include "common/periodic_threads.h"
#include "s3/expiry.h"
#include "s3/http/certificate_files.h"
#include "s3/store/cluster.h"

namespace cairn::s3 {

class Upkeep {
 public:
  // `certificate` may be null.
  Upkeep(Cluster* cluster, Expiry* expiry, CertificateFiles* certificate, int64_t upload_expiry_seconds);

 private:
  Status SweepUploads();
  Status CheckCertificate();

  Cluster& cluster_;
  CertificateFiles* const certificate_;
  const int64_t upload_expiry_seconds_;
  PeriodicThreads sweeper_;
  PeriodicThreads expirer_;
  PeriodicThreads renewer_;
};

}  // namespace cairn::s3
