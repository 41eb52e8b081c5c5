#include "cli/core/config.h"

#include <ifaddrs.h>
#include <netinet/in.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <ostream>
#include <set>

#include "cli/core/layout.h"
#include "common/admin_token.h"
#include "common/escape.h"
#include "common/identity/store.h"
#include "common/input_text.h"
#include "common/mutex.h"
#include "common/net/address.h"
#include "common/net/name_cache.h"

namespace cairn::cli {
namespace {

using config::ConfigFiles;
using config::Environment;

// A command reads the files several times, but warns once.
void WarnOfConfig(const Context& context, const std::string& problem) {
  static Mutex mutex;
  static std::set<std::string> told;
  const MutexLock lock(mutex);
  if (context.err != nullptr && told.insert(problem).second) WarnTo(*context.err)(problem);
}

WarningSink ConfigWarnings(const Context& context) {
  return [&context](const std::string& problem) { WarnOfConfig(context, problem); };
}

ClientConfig LoadClientConfig(const Context& context, const std::string& path) {
  return config::ReadClientConfig(path, ConfigWarnings(context));
}

std::string PortTextOf(const std::string& address) { return address.substr(address.rfind(':') + 1); }

// Whether an address is one of this machine's: only those can be bound.
bool SameHost(const sockaddr& a, const sockaddr& b) {
  if (a.sa_family != b.sa_family) return false;
  if (a.sa_family == AF_INET) {
    const auto& left = reinterpret_cast<const sockaddr_in&>(a).sin_addr;
    const auto& right = reinterpret_cast<const sockaddr_in&>(b).sin_addr;
    // The whole of 127.0.0.0/8 is this machine.
    return left.s_addr == right.s_addr || (ntohl(left.s_addr) >> 24 == 127 && ntohl(right.s_addr) >> 24 == 127);
  }
  return a.sa_family == AF_INET6 && std::memcmp(&reinterpret_cast<const sockaddr_in6&>(a).sin6_addr,
                                                &reinterpret_cast<const sockaddr_in6&>(b).sin6_addr, sizeof(in6_addr)) == 0;
}

bool IsThisMachine(const std::string& address) {
  const auto where = net::ParseHostPort(address, kDefaultMasterPort);
  const auto resolved = where.ok() ? net::ResolveCached(*where) : Result<std::vector<net::SocketAddress>>(where.status());
  if (!resolved.ok()) return false;
  // Not by bind(2): with ip_nonlocal_bind that takes any address.
  ifaddrs* interfaces = nullptr;
  if (getifaddrs(&interfaces) != 0) return false;
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(interfaces, freeifaddrs);
  return !resolved->empty() && std::all_of(resolved->begin(), resolved->end(), [&](const net::SocketAddress& each) {
    for (const ifaddrs* one = interfaces; one != nullptr; one = one->ifa_next) {
      if (one->ifa_addr != nullptr && SameHost(*one->ifa_addr, *each.get())) return true;
    }
    return false;
  });
}

}  // namespace

Result<std::vector<std::string>> FindMasters(const Context& context) {
  if (!context.master.empty()) return ParseMasters(context.master);
  // --dir names a local cluster: it comes before what the environment says.
  if (context.directory.empty()) {
    auto masters = config::ConfiguredMasters(context.identity, identity::Purpose::kAdministration, ConfigWarnings(context));
    if (!masters.ok() || !masters->empty()) return masters;
  }
  auto layout = LocalLayout::Load(LocalDirectory(context));
  if (layout.ok()) {
    if (auto masters = layout->AddressesOf(PartKind::kMaster); !masters.empty()) return masters;
  }
  if (layout.code() == StatusCode::kAccessDenied && !context.directory.empty())
    return Status(StatusCode::kUnavailable, layout.status().message() + "; reach another user's cluster with --master host:port");
  if (layout.code() == StatusCode::kMalformed) return Status(StatusCode::kUnavailable, layout.status().message());
  if (context.directory.empty()) {
    auto masters = identity::JoinedMasters("", identity::Purpose::kAdministration);
    if (!masters.ok() || !masters->empty()) return masters;
  }
  return Status(
      StatusCode::kUnavailable,
      "no cluster is known: give --master host:port, set CAIRN_MASTER, write `master = host:port` to "
      "~/.config/cairn/config, set this machine up with `cairn machine init` or `cairn machine join`, "
      "run `cairn join TOKEN`, or start a local cluster with `cairn up`");
}

bool IsMasterOf(const LocalLayout& layout, const std::string& master) {
  return std::ranges::any_of(layout.AddressesOf(PartKind::kMaster), [&master](const std::string& local) {
    return master == local || (PortTextOf(master) == PortTextOf(local) && IsThisMachine(master));
  });
}

Result<std::string> FindAdminToken(const Context& context, const std::vector<std::string>& masters) {
  constexpr char kInstalled[] = "/var/lib/cairn/master/admin-token";
  if (!context.admin_token_file.empty()) return ReadAdminToken(context.admin_token_file);
  if (const std::string path = Environment("CAIRN_ADMIN_TOKEN_FILE"); !path.empty()) return ReadAdminToken(path);
  for (const std::string& file : ConfigFiles()) {
    const ClientConfig config = LoadClientConfig(context, file);
    if (config.admin_token_file.empty() || !config.masters.ok()) continue;
    const auto listed = [&config](const std::string& master) {
      return std::find(config.masters->begin(), config.masters->end(), master) != config.masters->end();
    };
    if (config.masters->empty() || std::all_of(masters.begin(), masters.end(), listed))
      return ReadAdminToken(config.admin_token_file);
  }
  const auto layout = LocalLayout::Load(LocalDirectory(context));
  const auto is_local = [&layout](const std::string& master) { return IsMasterOf(*layout, master); };
  if (layout.ok() && std::ranges::all_of(masters, is_local))
    return ReadAdminToken(layout->AdminTokenFile());
  // The machine's own file vouches for the masters that it lists beside this one.
  const auto peers = LoadClientConfig(context, ConfigFiles().back()).masters;
  const bool among_peers = peers.ok() && std::ranges::any_of(*peers, IsThisMachine);
  if (std::ranges::all_of(masters, [&](const std::string& master) {
        return (among_peers && std::ranges::count(*peers, master) != 0) || IsThisMachine(master);
      })) {
    auto installed = ReadAdminToken(kInstalled);
    if (installed.code() != StatusCode::kNotFound) return installed;
  }
  return Status(StatusCode::kNotFound,
                "name that file, or a copy of it, with --admin-token-file, CAIRN_ADMIN_TOKEN_FILE or `admin_token_file = path` in ~/.config/cairn/config "
                "(it is found by itself for a local cluster of yours, with its --dir, and by root on the machine of an installed master)");
}

void CheckConfig(Context& context, const std::string& path) {
  const auto check = [&context](const Status& status) {
    if (!status.ok()) context.FailWith(kExitUsage, status.message());
  };
  for (const std::string& file : path.empty() ? ConfigFiles() : std::vector{path}) {
    const auto text = ReadTextFile(file);
    if (path.empty() && text.code() == StatusCode::kNotFound) {
      if (!file.empty()) *context.out << "# " << EscapeLine(file) << " does not exist\n";
      continue;
    }
    check(text.status());
    if (!text.ok()) continue;
    const ClientConfig config = ParseClientConfig(*text, file);
    for (const std::string& problem : config.problems) context.FailWith(kExitUsage, problem);
    check(config.masters.status());
    if (path.empty()) *context.out << "# " << EscapeLine(file) << "\n";
    if (config.masters.ok()) {
      for (const std::string& master : *config.masters) *context.out << "master = \"" << EscapeLine(master) << "\"\n";
    }
    if (config.admin_token_file.empty()) continue;
    *context.out << "admin_token_file = \"" << EscapeLine(config.admin_token_file) << "\"\n";
    check(ReadAdminToken(config.admin_token_file).status());
  }
  for (const std::string& masters : {context.master, Environment("CAIRN_MASTER")}) {
    if (!masters.empty()) check(ParseMasters(masters).status());
  }
  for (const std::string& token : {context.admin_token_file, Environment("CAIRN_ADMIN_TOKEN_FILE")}) {
    if (!token.empty()) check(ReadAdminToken(token).status());
  }
  if (context.exit_code == kExitOk) *context.out << "# The configuration is valid.\n";
}

std::string LocalDirectory(const Context& context) {
  return context.directory.empty() ? DefaultLocalDirectory() : context.directory;
}

}  // namespace cairn::cli
