#include "common/net/grpc_target.h"

#include <algorithm>

namespace cairn::net {

std::string GrpcTarget(const std::vector<SocketAddress>& addresses) {
  const bool ipv6 =
      std::ranges::any_of(addresses, [](const auto& address) { return address.family() == AF_INET6; });
  std::string list;
  for (const SocketAddress& address : addresses) {
    std::string text = address.ToString();
    if (address.family() == AF_INET6) {
      const uint32_t scope = reinterpret_cast<const sockaddr_in6*>(address.get())->sin6_scope_id;
      if (scope != 0) text.insert(text.find(']'), "%25" + std::to_string(scope));
    } else if (ipv6) {
      text.insert(text.find(':'), "]").insert(0, "[::ffff:");
    }
    list += (list.empty() ? "" : ",") + text;
  }
  return (ipv6 ? "ipv6:" : "ipv4:") + list;
}

}  // namespace cairn::net
