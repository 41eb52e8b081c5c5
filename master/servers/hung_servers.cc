#include "master/servers/hung_servers.h"

#include <algorithm>

#include "master/servers/commander.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

bool IsHung(const ServerRegistry& servers, const Commander& commander, ServerId server) {
  const ServerInfo* info = servers.Find(server);
  if (info == nullptr || !info->up) return false;
  const auto hung = [](const proto::DiskInfo& disk) { return disk.hung_ms() != 0 && !disk.failed(); };
  return commander.Overdue(server) || std::ranges::any_of(info->disks, hung);
}

}  // namespace cairn::master
