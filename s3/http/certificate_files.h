// The certificate of an HTTPS port, which follows its files so that a renewal needs no restart.
//
// Thread-safety: Reload from one thread; the rest from any.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "common/mutex.h"
#include "common/net/tls_context.h"

namespace cairn::s3 {

class CertificateFiles {
 public:
  CertificateFiles(std::string certificate_path, std::string key_path)
      : certificate_path_(std::move(certificate_path)), key_path_(std::move(key_path)) {}

  // After an error the former certificate stays in use.
  Status Reload();
  std::shared_ptr<const net::TlsContext> context() const {
    const MutexLock lock(mu_);
    return context_;
  }
  int64_t expires_unix_seconds() const { return expires_unix_seconds_; }

 private:
  const std::string certificate_path_;
  const std::string key_path_;
  security::KeyPair loaded_;
  std::atomic<int64_t> expires_unix_seconds_{0};
  mutable Mutex mu_;
  std::shared_ptr<const net::TlsContext> context_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::s3
