// The certificate authority as one master process holds it, whether it leads or not: the mode, this master's
// own TLS context, and the rights of callers. It follows the store. While that is empty or behind, it uses
// the sealed record that the other masters publish in etcd.
//
// Thread-safety: any thread. Only Follow, Unlock and RightsOf touch the disk.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/mutex.h"
#include "common/net/link_security.h"
#include "common/security/certificates.h"
#include "master/access/rights.h"
#include "master/runtime/options.h"
#include "master/seed/digesting_store.h"
#include "master/service/lent.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

class Authority final : public net::LinkSecurity {
 public:
  Authority(SecurityOptions options, const Lent<DigestingStore>& store, const Clock& clock);

  security::Mode mode() const override { return mode_; }
  // With role master, for accepting and dialing. Null in an open cluster, and while status() is not ok.
  std::shared_ptr<const net::TlsContext> context() const override;
  // Never blocks. Null only in an open cluster.
  Result<std::shared_ptr<const net::TlsContext>> ForMaster(const std::string& address, int64_t timeout_ms,
                                                           const std::function<bool()>& give_up) override;
  // kUnavailable, saying what to do, if this master needs the authority and cannot use it.
  Status status() const;

  // As master::RightsOf, on what this master has committed. kUnavailable if its store cannot tell yet.
  Result<Rights> RightsOf(const security::Principal& principal) const;

  // PEM; empty in an open cluster.
  std::string ca_certificate() const;
  // Sets the principal's cluster.
  Result<std::string> Issue(security::Principal principal, const std::string& public_key) const;
  // A new key with a certificate for these names and addresses. It names no principal.
  Result<security::KeyPair> IssueForHosts(std::vector<std::string> hosts) const;
  // For a master that joins.
  Result<std::string> cluster_key() const;
  // For masters' machines, which derive etcd's authority from it.
  Result<std::string> EtcdSeed() const;

  // For the Leadership.

  // Reads the store now and whenever its record changes. Call before the store is used.
  void Follow(DigestingStore& store);
  // The newest record of the masters that follow the log, if any. `same_log`: this store is of that log.
  void Learn(const std::optional<proto::SecurityRecord>& record, bool same_log);
  // Reads the cluster key again.
  void Unlock();
  // Not ok while a missing or wrong cluster key keeps this master from leading.
  Status key_status() const;
  // Empty without a cluster key.
  std::string key_id() const;
  proto::MemberSecurity Report() const;

 private:
  struct Unsealed {
    Uuid cluster;
    security::KeyPair ca;
    std::string cluster_key;
  };

  void Read(const MetaReader& meta);
  void Update() CAIRN_REQUIRES(mu_);
  Status Unseal(const proto::SecurityRecord& record) CAIRN_REQUIRES(mu_);
  Status WhySealed() const CAIRN_REQUIRES(mu_);
  Result<security::KeyPair> SignNewKey(security::CertificateOrder order) const CAIRN_REQUIRES(mu_);
  Status RenewContext() const CAIRN_REQUIRES(mu_);
  Result<std::string> Sign(security::CertificateOrder order) const CAIRN_REQUIRES(mu_);

  const SecurityOptions options_;
  const Lent<DigestingStore>& store_;
  const Clock& clock_;
  std::atomic<security::Mode> mode_{security::Mode::kOpen};
  std::atomic<bool> blank_{true};  // the store is empty; both are written under mu_

  mutable Mutex mu_;
  proto::SecurityRecord stored_ CAIRN_GUARDED_BY(mu_);
  std::optional<proto::SecurityRecord> learned_ CAIRN_GUARDED_BY(mu_);  // overrides stored_
  std::optional<Unsealed> unsealed_ CAIRN_GUARDED_BY(mu_);
  std::string sealed_ CAIRN_GUARDED_BY(mu_);                       // what unsealed_ came from
  Result<std::string> key_ CAIRN_GUARDED_BY(mu_) = std::string();  // as last read
  Status key_status_ CAIRN_GUARDED_BY(mu_);
  mutable std::shared_ptr<const net::TlsContext> context_ CAIRN_GUARDED_BY(mu_);
  mutable int64_t context_issued_seconds_ CAIRN_GUARDED_BY(mu_) = 0;
};

}  // namespace cairn::master
