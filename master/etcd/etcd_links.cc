#include "master/etcd/etcd_links.h"

#include <httplib.h>

#include <optional>
#include <sstream>

#include "common/clock.h"
#include "common/net/name_cache.h"

namespace cairn::master {
namespace {

std::optional<std::string> FetchEtcdMetrics(const std::string& scheme, const net::HostPort& member,
                                            const EtcdOptions& options) {
  constexpr size_t kMaxBytes = 4 << 20;
  const auto late = [end_ns = SystemClock::Get()->NowNanos() + 2 * kNanosPerSecond] {
    return SystemClock::Get()->NowNanos() > end_ns;
  };
  const auto addresses = net::ResolveCached(member, late);
  if (!addresses.ok()) return std::nullopt;
  for (const net::SocketAddress& address : *addresses) {
    const auto numeric = net::ParseHostPort(address.ToString());
    httplib::Client client(scheme + member.ToString(), options.cert_file, options.key_file);
    if (late() || !numeric.ok() || !client.is_valid()) break;
    client.set_hostname_addr_map({{member.host, numeric->host}});
    if (!options.ca_file.empty()) client.set_ca_cert_path(options.ca_file);
    client.set_connection_timeout(1);
    client.set_read_timeout(1);
    std::string text;
    const auto answer = client.Get("/metrics", [&](const char* bytes, size_t size) {
      return text.append(bytes, size).size() <= kMaxBytes && !late();
    });
    if (answer && text.find("etcd_network_active_peers") != std::string::npos) return text;
  }
  return std::nullopt;
}

}  // namespace

std::set<std::string> EtcdMembersWithBrokenLinks(const EtcdOptions& options) {
  const auto endpoints = ParseEtcdEndpoints(options);
  if (!endpoints.ok() || endpoints->addresses.size() < 3) return {};
  std::set<std::string> broken;
  for (const net::HostPort& member : endpoints->addresses) {
    const auto metrics = FetchEtcdMetrics(endpoints->tls ? "https://" : "http://", member, options);
    if (!metrics) return {};
    size_t links = 0;
    std::istringstream lines(*metrics);
    for (std::string line; std::getline(lines, line);) {
      if (line.starts_with("etcd_network_active_peers{") && !line.ends_with(" 0")) ++links;
    }
    if (links + 1 < endpoints->addresses.size()) broken.insert(member.ToString());
  }
  return broken;
}

}  // namespace cairn::master
