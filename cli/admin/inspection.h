// Asks every master and chunkserver for its flags and its log.
//
// Thread-safety: as the client.
#pragma once

#include <string>
#include <vector>

#include "cli/admin/admin_client.h"

namespace cairn::cli {

struct InspectedProcess {
  std::string name;  // "master", "master-NAME" or "cs2"; fit for a file
  bool master = false;
  Result<proto::InspectResponse> answer;
};

// Masters first. If either kind cannot even be listed, one entry says why.
std::vector<InspectedProcess> InspectCluster(AdminClient& admin, proto::InspectRequest request);

}  // namespace cairn::cli
