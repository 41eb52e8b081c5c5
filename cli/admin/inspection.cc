#include "cli/admin/inspection.h"

#include <algorithm>

#include "cli/core/context.h"

namespace cairn::cli {

std::vector<InspectedProcess> InspectCluster(AdminClient& admin, proto::InspectRequest request) {
  std::vector<InspectedProcess> all;
  const auto group = admin.ListMasters();
  if (!group.ok()) return {{"masters", true, group.status()}};
  for (const proto::MasterStatus& master : group->masters()) {
    // A single master need not advertise an address that works from here.
    std::string name = group->has_etcd() ? master.name() : "master";
    if (!name.starts_with("master")) name.insert(0, "master-");
    std::ranges::replace(name, '/', '_');
    all.push_back({name, true, admin.InspectMaster(group->has_etcd() ? master.address() : "", request)});
  }
  const auto status = admin.ClusterStatus();
  if (!status.ok()) all.push_back({"chunkservers", false, status.status()});
  for (int i = 0; status.ok() && i < status->servers_size() && !Interrupted(); ++i) {
    request.set_server(status->servers(i).server());
    all.push_back({"cs" + std::to_string(request.server()), false, admin.Inspect(request)});
  }
  return all;
}

}  // namespace cairn::cli
