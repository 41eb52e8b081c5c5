#include "cli/etcd/certificates.h"

#include <numeric>

#include "common/security/certificates.h"

namespace cairn::cli {
namespace {

bool EtcdCertificateServes(const std::string& certificate, const security::CertificateOrder& order) {
  // One that was issued while the clock was far ahead is not valid yet.
  constexpr int64_t kAheadSeconds = 86'400;
  const auto facts = security::ReadCertificate(certificate);
  return facts.ok() && facts->public_key == order.public_key &&
         order.now_unix_seconds > facts->issued_unix_seconds - kAheadSeconds &&
         order.now_unix_seconds < std::midpoint(facts->issued_unix_seconds, facts->expires_unix_seconds) &&
         security::CertifiesHosts(certificate, order.hosts);
}

}  // namespace

Result<EtcdPems> RenewedEtcdPems(EtcdPems present, const EtcdCertificateOrder& order) {
  CAIRN_ASSIGN_OR_RETURN(const security::KeyPair authority,
                         security::DeriveAuthority("Cairn etcd", order.seed));
  if (!security::IsIssuedBy(present.authority, authority.certificate))
    present.authority = authority.certificate;
  if (!security::IsIssuedBy(present.certificate, authority.certificate) ||
      !security::PublicKeyOf(present.key).ok()) {
    CAIRN_ASSIGN_OR_RETURN(present.key, security::NewPrivateKey());
  }
  security::CertificateOrder wanted{.now_unix_seconds = order.now_unix_seconds,
                                    .lifetime_seconds = order.lifetime_seconds,
                                    .hosts = order.hosts};
  CAIRN_ASSIGN_OR_RETURN(wanted.public_key, security::PublicKeyOf(present.key));
  if (EtcdCertificateServes(present.certificate, wanted)) return present;
  CAIRN_ASSIGN_OR_RETURN(present.certificate, security::IssueCertificate(authority, wanted));
  if (security::CertifiesHosts(present.certificate, order.hosts)) return present;
  return Status(StatusCode::kInvalidArgument, "etcd's certificate cannot name " + order.hosts.front() +
                                                  ": use an IP address or another name");
}

std::vector<std::string> EtcdFlags(const std::string& prefix, const EtcdSettings& settings) {
  std::vector<std::string> flags;
  flags.reserve(settings.size());
  for (const auto& [name, value] : settings) flags.push_back(prefix + name + "=" + value);
  return flags;
}

EtcdSettings EtcdTlsFiles::ForMember() const {
  EtcdSettings settings;
  for (const std::string side : {"", "peer-"}) {
    settings.emplace_back(side + "client-cert-auth", "true");
    settings.emplace_back(side + "trusted-ca-file", authority);
    settings.emplace_back(side + "cert-file", certificate);
    settings.emplace_back(side + "key-file", key);
  }
  return settings;
}

EtcdSettings EtcdTlsFiles::ForClient() const {
  return {{"cacert", authority}, {"cert", certificate}, {"key", key}};
}

}  // namespace cairn::cli
