#include "master/service/host_watch.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "common/discovery/own_mount.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/net/name_cache.h"
#include "common/security/certificates.h"
#include "master/etcd/etcd_links.h"
#include "master/service/master_context.h"

namespace cairn::master {
namespace {

std::string ClusterOfMaster(const MasterContext& context) {
  const auto store = context.store.Borrow();
  return store == nullptr ? "" : store->cluster().ToString();
}

}  // namespace

std::string ExpiryFinding(const std::string& what, int64_t left_seconds) {
  constexpr int64_t kDaySeconds = 86'400;
  if (left_seconds > 30 * kDaySeconds) return {};
  if (left_seconds <= 0) return what + " has expired";
  if (left_seconds < 2 * kDaySeconds)
    return fmt::format("{} expires within {} h", what, left_seconds / 3600 + 1);
  return fmt::format("{} expires in {} days", what, left_seconds / kDaySeconds);
}

HostWatch::HostWatch(const MasterContext& context) : context_(context) {
  thread_.Start([this] { Run(); });
}

proto::MasterStatus HostWatch::Findings() const {
  const MutexLock lock(mu_);
  return findings_;
}

proto::MasterStatus HostWatch::Look() const {
  proto::MasterStatus found;
  const int64_t now_seconds = context_.clock.WallNanos() / kNanosPerSecond;
  // A chain ends with its first expiry, a bundle of authorities with its last.
  const auto check = [&](const std::string& what, const std::string& pem, auto choose, const char* remedy) {
    const std::vector<int64_t> expiries = security::ExpiriesOf(pem);
    const std::string finding = expiries.empty() ? "" : ExpiryFinding(what, choose(expiries) - now_seconds);
    if (!finding.empty()) found.add_warnings(EscapeInvalidUtf8(finding + remedy));
  };
  const auto check_file = [&](const char* flag, const std::string& path, auto choose) {
    if (path.empty()) return;
    if (const auto pem = ReadTextFile(path); pem.ok()) {
      check(fmt::format("the certificate {} ({})", path, flag), *pem, choose,
            "; replace the file, which needs no restart");
    } else {
      found.add_warnings(
          EscapeInvalidUtf8(fmt::format("{}: {}; put the file back", flag, pem.status().message())));
    }
  };
  const EtcdOptions& etcd = context_.options.group.etcd;
  check_file("--etcd-cert", etcd.cert_file, std::ranges::min);
  check_file("--etcd-cacert", etcd.ca_file, std::ranges::max);
  check_file("--console-cert", context_.options.console.certificate_file, std::ranges::min);
  check("the certificate of the cluster's CA", context_.authority->ca_certificate(), std::ranges::min,
        "; browsers and Prometheus need a valid one: see `cairn-master --new-authority`");
  if (const auto read = ReadEtcdCredentials(etcd); !read.ok())
    found.set_unfit(EscapeInvalidUtf8("it cannot open a new connection to etcd (" + read.status().message() +
                                      "); replace the file"));
  if (const auto hosts = net::UnresolvedHosts(); !hosts.empty()) {
    found.add_warnings(EscapeInvalidUtf8(
        fmt::format("the name service does not resolve {}{}; repair it before any program restarts",
                    hosts.front(), hosts.size() == 1 ? "" : fmt::format(" and {} more", hosts.size() - 1))));
  }
  if (const auto mount = discovery::CairnMountHolding(context_.options.backups.directory);
      mount && !discovery::IsOfAnotherCluster(*mount, ClusterOfMaster(context_))) {
    found.add_warnings(EscapeInvalidUtf8(
        fmt::format("the backups in {} are on this cluster's own mount {}, so they cannot be read when they "
                    "are needed; set backup-dir to another place",
                    context_.options.backups.directory, mount->point)));
  }
  return found;
}

std::string HostWatch::Inputs() const {
  const EtcdOptions& etcd = context_.options.group.etcd;
  std::string inputs =
      fmt::format("{} {} {}", context_.clock.WallNanos() / (30 * kNanosPerSecond),
                  context_.authority->ca_certificate(), fmt::join(net::UnresolvedHosts(), " "));
  for (const std::string& path :
       {etcd.cert_file, etcd.key_file, etcd.ca_file, context_.options.console.certificate_file}) {
    const auto text = ReadTextFile(path);
    inputs += text.ok() ? *text : text.status().message();
  }
  if (const auto mount = discovery::CairnMountHolding(context_.options.backups.directory))
    inputs += mount->point + ClusterOfMaster(context_);
  return inputs;
}

void HostWatch::Run() {
  pthread_setname_np(pthread_self(), "host-watch");
  std::set<std::string> unlinked, unlinked_before;
  std::string inputs;
  proto::MasterStatus looked;
  for (uint64_t look = 1; look == 1 || thread_.Sleep(3 * kNanosPerSecond); ++look) {
    if (const std::string now = Inputs(); std::exchange(inputs, now) != now) looked = Look();
    proto::MasterStatus found = looked;
    // Each member renders all its metrics for this, and the leader's warning is enough.
    const uint64_t period = context_.term.Borrow() != nullptr ? 5 : 100;
    if (look % period == 0 || !unlinked.empty())
      unlinked_before = std::exchange(unlinked, EtcdMembersWithBrokenLinks(context_.options.group.etcd));
    if (!unlinked.empty() && unlinked == unlinked_before)
      found.add_warnings(
          fmt::format("etcd may not survive the loss of a member, because a link is broken at {}; check the "
                      "network and the peer ports. If they work, restart one such member at a time",
                      fmt::join(unlinked, " and ")));
    const MutexLock lock(mu_);
    findings_ = std::move(found);
  }
}

}  // namespace cairn::master
