#include "cli/machine/network.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <iterator>
#include <sstream>

#include "common/input_text.h"
#include "common/net/socket.h"

namespace cairn::cli {
namespace {

struct InterfaceAddress {
  std::string interface;
  std::string host;
  int family;
};

bool StaysOnMachineOrLink(const std::string& ip) {
  return ip.starts_with("127.") || ip == "::1" || ip == "0.0.0.0" || ip == "::" || ip.starts_with("fe80:");
}

Result<std::vector<InterfaceAddress>> ReachableOwnAddresses() {
  ifaddrs* interfaces = nullptr;
  if (getifaddrs(&interfaces) != 0) return ErrnoStatus(errno, "list this machine's addresses");
  std::vector<InterfaceAddress> found;
  for (const ifaddrs* each = interfaces; each != nullptr; each = each->ifa_next) {
    const int family = each->ifa_addr != nullptr ? each->ifa_addr->sa_family : AF_UNSPEC;
    if ((family != AF_INET && family != AF_INET6) || (each->ifa_flags & IFF_UP) == 0) continue;
    net::SocketAddress address;
    address.length = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    std::memcpy(&address.storage, each->ifa_addr, address.length);
    const std::string host = net::HostOf(address.ToString());
    if (!StaysOnMachineOrLink(host)) found.push_back({each->ifa_name, host, family});
  }
  freeifaddrs(interfaces);
  return found;
}

// A privacy address, which the kernel drops within days and at every boot.
bool IsTemporary(const InterfaceAddress& own) {
  constexpr unsigned long kTemporaryFlag = 1;  // IFA_F_TEMPORARY
  in6_addr bytes{};
  if (own.family != AF_INET6 || inet_pton(AF_INET6, own.host.c_str(), &bytes) != 1) return false;
  const std::string digits = fmt::format("{:02x}", fmt::join(bytes.s6_addr, ""));
  std::ifstream table("/proc/net/if_inet6");
  for (std::string address, skipped, flags;
       table >> address >> skipped >> skipped >> skipped >> flags >> skipped;) {
    if (address == digits) return (std::stoul(flags, nullptr, 16) & kTemporaryFlag) != 0;
  }
  return false;
}

// The kernel lists the routes to one destination best first.
std::string DefaultRouteInterface(int family) {
  std::ifstream table(family == AF_INET ? "/proc/net/route" : "/proc/net/ipv6_route");
  for (std::string line; std::getline(table, line);) {
    std::istringstream words(line);
    const std::vector<std::string> fields{std::istream_iterator<std::string>(words),
                                          std::istream_iterator<std::string>()};
    if (fields.size() < 10) continue;
    if (family == AF_INET && fields[7] == "00000000") return fields[0];  // the mask
    if (family == AF_INET6 && fields[1] == "00" && fields[9] != "lo")
      return fields[9];  // the prefix's length
  }
  return "";
}

Result<std::string> SourceAddressTowards(const std::string& master) {
  CAIRN_ASSIGN_OR_RETURN(const net::HostPort where, net::ParseHostPort(master));
  CAIRN_ASSIGN_OR_RETURN(const auto addresses, net::Resolve(where));
  for (const net::SocketAddress& address : addresses) {
    const net::Socket probe(socket(address.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
    constexpr int kPreferPublic = 2;  // IPV6_PREFER_SRC_PUBLIC, which only the kernel's headers have
    if (probe && address.family() == AF_INET6)
      setsockopt(probe.fd(), IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &kPreferPublic, sizeof(kPreferPublic));
    if (!probe || connect(probe.fd(), address.get(), address.length) != 0) continue;
    CAIRN_ASSIGN_OR_RETURN(const net::SocketAddress own, net::LocalAddress(probe));
    return net::HostOf(own.ToString());
  }
  return Status(StatusCode::kUnavailable, "no route");
}

Result<std::vector<std::string>> ReachableAddressesOf(const std::string& host) {
  const auto addresses = net::Resolve({host, 1});
  if (!addresses.ok()) {
    return Status(StatusCode::kFailedPrecondition,
                  addresses.status().message() + "; add the name to DNS or /etc/hosts");
  }
  std::vector<std::string> all;
  for (const net::SocketAddress& address : *addresses) all.push_back(net::HostOf(address.ToString()));
  const std::string first = all.front();
  std::erase_if(all, StaysOnMachineOrLink);
  if (!all.empty()) return all;
  if (first == host)
    return Status(StatusCode::kFailedPrecondition,
                  "other machines cannot reach " + host + "; give another --address");
  return Status(
      StatusCode::kFailedPrecondition,
      fmt::format(
          "{} resolves to the loopback or link-local address {}; correct /etc/hosts, or use an IP address",
          host, first));
}

}  // namespace

std::string ShortHostName() {
  std::array<char, 256> buffer{};
  const std::string name = gethostname(buffer.data(), buffer.size() - 1) == 0 ? buffer.data() : "";
  return AsciiLower(name.substr(0, name.find('.')));
}

Result<std::string> ChooseOwnAddress(const std::vector<std::string>& masters) {
  for (const std::string& master : masters) {
    if (auto own = SourceAddressTowards(master); own.ok() && !StaysOnMachineOrLink(*own)) return own;
  }
  CAIRN_ASSIGN_OR_RETURN(auto all, ReachableOwnAddresses());
  if (!std::ranges::all_of(all, IsTemporary)) std::erase_if(all, IsTemporary);
  for (const int family : {AF_INET, AF_INET6}) {
    const std::string interface = DefaultRouteInterface(family);
    for (const InterfaceAddress& own : all) {
      if (own.family == family && own.interface == interface) return own.host;
    }
  }
  if (std::ranges::count(all, AF_INET, &InterfaceAddress::family) == 1)
    return std::ranges::find(all, AF_INET, &InterfaceAddress::family)->host;
  if (all.size() == 1) return all.front().host;
  return Status(
      StatusCode::kFailedPrecondition,
      fmt::format(
          "this machine has {} network addresses and no default route; give the one for Cairn with --address",
          all.size()));
}

Status CheckOwnAddress(const std::string& host) {
  CAIRN_ASSIGN_OR_RETURN(const auto addresses, ReachableAddressesOf(host));
  CAIRN_ASSIGN_OR_RETURN(const auto own, ReachableOwnAddresses());
  for (const std::string& address : addresses) {
    if (std::ranges::count(own, address, &InterfaceAddress::host) != 0) continue;
    return {StatusCode::kFailedPrecondition,
            (address == host ? host : host + " resolves to " + address + ", which") +
                " is not an address of this machine; give another --address"};
  }
  return Status::Ok();
}

Status CheckPeerAddress(const std::string& host) { return ReachableAddressesOf(host).status(); }

std::string ListenAddressFor(const std::string& host, uint16_t port) {
  const auto addresses = ReachableAddressesOf(host);
  const auto is_ipv6 = [](const std::string& ip) { return ip.find(':') != std::string::npos; };
  return net::HostPort{addresses.ok() && std::ranges::any_of(*addresses, is_ipv6) ? "::" : "0.0.0.0", port}
      .ToString();
}

Status CheckPortIsFree(const std::string& listen_address, const std::string& user) {
  const auto where = net::ParseHostPort(listen_address);
  if (!where.ok()) return Status::Ok();  // the daemon's own check of its file says more
  CAIRN_ASSIGN_OR_RETURN(const auto addresses, net::Resolve(*where, /*passive=*/true));
  const Status bound = net::Listen(addresses.front(), 1, /*ipv6_only=*/false).status();
  if (bound.ok()) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          bound.cause() == Cause::kAddressInUse
              ? fmt::format("port {}, which {} needs, is in use; `ss -ltnp` shows by what", where->port, user)
              : user + " " + bound.message()};
}

}  // namespace cairn::cli
