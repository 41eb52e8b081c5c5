#include "s3/http/certificate_files.h"

#include "common/input_text.h"
#include "common/security/certificates.h"

namespace cairn::s3 {

Status CertificateFiles::Reload() {
  security::KeyPair pair;
  CAIRN_ASSIGN_OR_RETURN(pair.certificate, ReadTextFile(certificate_path_));
  CAIRN_ASSIGN_OR_RETURN(pair.key, ReadTextFile(key_path_));
  if (context() != nullptr && pair.certificate == loaded_.certificate && pair.key == loaded_.key)
    return Status::Ok();
  const auto made = net::TlsContext::ForHttps(pair);
  if (!made.ok()) return made.status().WithContext(certificate_path_ + " and " + key_path_);
  CAIRN_ASSIGN_OR_RETURN(const auto facts, security::ReadCertificate(pair.certificate));
  expires_unix_seconds_ = facts.expires_unix_seconds;
  loaded_ = std::move(pair);
  const MutexLock lock(mu_);
  context_ = *made;
  return Status::Ok();
}

}  // namespace cairn::s3
