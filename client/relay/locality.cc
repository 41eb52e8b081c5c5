#include "client/relay/locality.h"

#include <ifaddrs.h>
#include <netinet/in.h>

#include <cstring>
#include <memory>

#include "common/net/address.h"

namespace cairn::client {
namespace {

std::string WithoutPort(const net::SocketAddress& address) {
  const std::string text = address.ToString();
  return text.substr(0, text.rfind(':'));
}

bool IsInterfaceAddress(const net::SocketAddress& address) {
  const std::string host = WithoutPort(address);
  if (host.starts_with("127.") || host == "[::1]") return true;
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) return false;
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(first, freeifaddrs);
  for (const ifaddrs* each = first; each != nullptr; each = each->ifa_next) {
    if (each->ifa_addr == nullptr || each->ifa_addr->sa_family != address.family()) continue;
    net::SocketAddress own{.length = address.length};
    std::memcpy(&own.storage, each->ifa_addr, own.length);
    if (WithoutPort(own) == host) return true;
  }
  return false;
}

}  // namespace

bool IsRemote(const ServerEntry& server, const std::string& own_host_id) {
  const Result<net::HostPort> where = net::ParseHostPort(server.address);
  if (!where.ok() || where->host == "localhost") return false;
  net::SocketAddress numeric;
  if (net::ParseNumeric(*where, &numeric)) return !IsInterfaceAddress(numeric);
  return own_host_id.empty() || server.host_id != own_host_id;
}

}  // namespace cairn::client
