#include "master/access/token_addresses.h"

#include <net/if.h>
#include <netdb.h>
#include <sys/ioctl.h>

#include <array>
#include <span>

#include "common/identity/token.h"
#include "common/net/socket.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxInterfaceAddresses = 8;

// IPv4 only: getifaddrs needs a netlink socket, which the systemd unit does not allow.
std::vector<std::string> InterfaceHosts() {
  const net::Socket probe(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  std::array<ifreq, 64> interfaces{};
  ifconf list{};
  list.ifc_len = sizeof interfaces;
  list.ifc_req = interfaces.data();
  if (ioctl(probe.fd(), SIOCGIFCONF, &list) != 0) return {};
  std::vector<std::string> hosts;
  for (ifreq& each : std::span(interfaces).first(list.ifc_len / sizeof(ifreq))) {
    std::array<char, NI_MAXHOST> host{};
    if (getnameinfo(&each.ifr_addr, sizeof(sockaddr_in), host.data(), host.size(), nullptr, 0,
                    NI_NUMERICHOST) != 0)
      continue;
    if (ioctl(probe.fd(), SIOCGIFFLAGS, &each) != 0 || (each.ifr_flags & (IFF_UP | IFF_LOOPBACK)) != IFF_UP)
      continue;
    if (hosts.size() < kMaxInterfaceAddresses) hosts.emplace_back(host.data());
  }
  return hosts;
}

}  // namespace

Result<TokenAddresses> ChooseTokenAddresses(const std::vector<std::string>& given,
                                            const std::vector<std::string>& advertised) {
  const auto own = net::ParseHostPort(advertised.empty() ? "" : advertised.front());
  if (!own.ok() && given.empty())
    return Status(StatusCode::kUnavailable,
                  "the master does not know its address: try again, or give --address");
  TokenAddresses chosen;
  for (const std::string& text : given.empty() ? advertised : given) {
    const auto address = net::ParseHostPort(text, own.ok() ? own->port : 0);
    if (!address.ok()) return address.status().WithContext("--address");
    const std::string& named = address->host;
    const bool wildcard = named.empty() || named == "*" || named == "0.0.0.0" || named == "::";
    if (!given.empty() && (wildcard || address->port == 0))
      return Status(StatusCode::kInvalidArgument, "--address: nobody can connect to " + address->ToString());
    std::vector<std::string> hosts = wildcard ? InterfaceHosts() : std::vector{named};
    if (hosts.empty()) hosts = {"localhost"};
    for (const std::string& host : hosts) {
      chosen.addresses.push_back(net::HostPort{host, address->port}.ToString());
      chosen.only_loopback &= host == "localhost" || host == "::1" || host.starts_with("127.");
    }
  }
  if (chosen.addresses.size() > identity::kMaxMasterAddresses) {
    return Status(StatusCode::kInvalidArgument,
                  "--address: a token holds at most " + std::to_string(identity::kMaxMasterAddresses));
  }
  return chosen;
}

}  // namespace cairn::master
