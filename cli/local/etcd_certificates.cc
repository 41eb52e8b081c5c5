#include "cli/local/etcd_certificates.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "common/clock.h"
#include "common/daemon.h"
#include "common/durable_files.h"
#include "common/security/certificates.h"

namespace cairn::cli {
namespace {

constexpr int64_t kEtcdCertificateSeconds = int64_t{20} * 365 * 24 * 3600;

std::string EtcdTlsFolder(const LocalLayout& layout) { return layout.directory() + "/etcd-tls"; }

}  // namespace

Status EnsureEtcdCertificates(const LocalLayout& layout) {
  const std::string folder = EtcdTlsFolder(layout);
  if (!layout.etcd_tls || access((folder + "/ca.pem").c_str(), F_OK) == 0) return Status::Ok();
  const int64_t now = SystemClock::Get()->WallNanos() / kNanosPerSecond;
  CAIRN_ASSIGN_OR_RETURN(const security::KeyPair authority, security::NewAuthority("Cairn etcd", now));
  CAIRN_ASSIGN_OR_RETURN(const std::string key, security::NewPrivateKey());
  security::CertificateOrder order{
      .now_unix_seconds = now, .lifetime_seconds = kEtcdCertificateSeconds, .hosts = {"127.0.0.1"}};
  CAIRN_ASSIGN_OR_RETURN(order.public_key, security::PublicKeyOf(key));
  CAIRN_ASSIGN_OR_RETURN(const std::string certificate, security::IssueCertificate(authority, order));

  const std::string draft = folder + ".new";
  if (mkdir(draft.c_str(), 0700) != 0 && errno != EEXIST) return ErrnoStatus(errno, "mkdir " + draft);
  CAIRN_RETURN_IF_ERROR(WriteFileAtomically(draft + "/ca.pem", authority.certificate));
  CAIRN_RETURN_IF_ERROR(WriteFileAtomically(draft + "/cert.pem", certificate));
  CAIRN_RETURN_IF_ERROR(WriteFileAtomically(draft + "/key.pem", key));
  if (chmod((draft + "/key.pem").c_str(), 0600) != 0) return ErrnoStatus(errno, "chmod in " + draft);
  CAIRN_RETURN_IF_ERROR(SyncTree(draft));
  if (rename(draft.c_str(), folder.c_str()) != 0)
    return ErrnoStatus(errno, "create " + folder + ", which must be absent or empty");
  return SyncDirectory(layout.directory());
}

std::string EtcdUrl(const LocalLayout& layout, const std::string& address) {
  return (layout.etcd_tls ? "https://" : "http://") + address;
}

std::vector<std::string> EtcdServerTlsFlags(const LocalLayout& layout) {
  std::vector<std::string> flags;
  if (!layout.etcd_tls) return flags;
  const std::string folder = EtcdTlsFolder(layout);
  for (const std::string prefix : {"--", "--peer-"}) {
    flags.insert(flags.end(),
                 {prefix + "client-cert-auth=true", prefix + "trusted-ca-file=" + folder + "/ca.pem",
                  prefix + "cert-file=" + folder + "/cert.pem", prefix + "key-file=" + folder + "/key.pem"});
  }
  return flags;
}

std::vector<std::string> EtcdClientTlsFlags(const LocalLayout& layout, const std::string& prefix) {
  if (!layout.etcd_tls) return {};
  const std::string folder = EtcdTlsFolder(layout);
  return {prefix + "cacert=" + folder + "/ca.pem", prefix + "cert=" + folder + "/cert.pem",
          prefix + "key=" + folder + "/key.pem"};
}

}  // namespace cairn::cli
