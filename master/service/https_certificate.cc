#include "master/service/https_certificate.h"

#include <sys/utsname.h>

#include <cstdlib>
#include <set>

#include "common/log.h"
#include "common/net/address.h"
#include "master/service/master_context.h"

namespace cairn::master {

Result<std::shared_ptr<const net::TlsContext>> HttpsCertificate::Issue() const {
  const MasterServerOptions& options = context_.options;
  std::set<std::string> hosts{"localhost", "127.0.0.1", "::1"};
  hosts.insert(options.console.hosts.begin(), options.console.hosts.end());
  if (utsname machine{}; uname(&machine) == 0) hosts.insert(machine.nodename);
  for (const std::string& address :
       {options.console.address, options.metrics.address, options.listen, options.advertise}) {
    if (const auto where = net::ParseHostPort(address, 443); where.ok()) hosts.insert(where->host);
  }
  for (const char* wildcard : {"", "0.0.0.0", "::"}) hosts.erase(wildcard);
  CAIRN_ASSIGN_OR_RETURN(const auto pair, context_.authority->IssueForHosts({hosts.begin(), hosts.end()}));
  return net::TlsContext::ForHttps({pair.certificate + context_.authority->ca_certificate(), pair.key});
}

std::shared_ptr<const net::TlsContext> HttpsCertificate::Current() {
  constexpr int64_t kRereadSeconds = 60;
  const MasterServerOptions& options = context_.options;
  const bool from_files = !options.console.certificate_file.empty();
  if (!from_files && context_.authority->context() == nullptr) return nullptr;
  const int64_t keep_seconds =
      from_files ? kRereadSeconds : options.core.security.certificate_lifetime_seconds / 2;
  // The wall clock, because browsers judge by it.
  const int64_t now_seconds = context_.clock.WallNanos() / kNanosPerSecond;
  const MutexLock lock(mu_);
  if (current_ != nullptr && std::abs(now_seconds - made_seconds_) < keep_seconds) return current_;
  made_seconds_ = now_seconds;
  if (const auto made = from_files ? console::LoadCertificate(options.console) : Issue(); made.ok()) {
    current_ = *made;
  } else {
    CAIRN_LOG(Warning, "no new certificate for HTTPS: {}", made.status().message());
  }
  return current_;
}

}  // namespace cairn::master
