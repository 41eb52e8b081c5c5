#include "tests/net/test_names.h"

#include <dlfcn.h>
#include <netdb.h>

#include <map>
#include <mutex>
#include <utility>

#include "common/check.h"
#include "common/net/name_cache.h"

namespace cairn::net {
namespace {

struct Meaning {
  std::vector<uint16_t> ports;
  std::function<void()> wait;
};
std::mutex mu;
std::map<std::string, Meaning> names;  // guarded by mu

}  // namespace

TestName::TestName(std::string host, std::vector<uint16_t> ports, std::function<void()> wait) : host_(std::move(host)) {
  std::lock_guard lock(mu);
  names[host_] = {std::move(ports), std::move(wait)};
}

TestName::~TestName() {
  std::lock_guard lock(mu);
  names.erase(host_);
  ForgetHost(host_);
}

SilentPort::SilentPort() {
  SocketAddress any;
  CAIRN_CHECK(ParseNumeric({"127.0.0.1", 0}, &any), "address");
  listener_ = *Listen(any, /*backlog=*/0, false);
  const SocketAddress at = *LocalAddress(listener_);
  port_ = ntohs(reinterpret_cast<const sockaddr_in*>(&at.storage)->sin_port);
  queued_ = Socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  CAIRN_CHECK(::connect(queued_.fd(), at.get(), at.length) == 0, "the first one is queued");
}

}  // namespace cairn::net

// The program's own comes before that of the C library.
extern "C" int getaddrinfo(const char* host, const char* service, const addrinfo* hints, addrinfo** found) {
  using namespace cairn::net;
  static const auto real = reinterpret_cast<decltype(&getaddrinfo)>(dlsym(RTLD_NEXT, "getaddrinfo"));
  Meaning meaning;
  {
    std::lock_guard lock(mu);
    const auto name = names.find(host == nullptr ? "" : host);
    if (name != names.end()) meaning = name->second;
  }
  if (meaning.ports.empty()) return real(host, service, hints, found);
  meaning.wait();
  const addrinfo numeric{.ai_flags = AI_NUMERICHOST, .ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
  for (const uint16_t port : meaning.ports) {
    if (const int error = real("127.0.0.1", std::to_string(port).c_str(), &numeric, found); error != 0) return error;
    found = &(*found)->ai_next;
  }
  return 0;
}
