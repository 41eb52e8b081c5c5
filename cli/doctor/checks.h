// The checks of `cairn doctor` (docs/operations/monitoring.md). Each adds its results to a list.
//
// Thread-safety: one thread.
#pragma once

#include <string>
#include <vector>

#include "cli/admin/admin_client.h"
#include "cli/admin/status_check.h"

namespace cairn::cli {

struct DoctorResult {
  std::string check;
  CheckState state = CheckState::kOk;
  std::string text;  // with the remedy
};
using DoctorResults = std::vector<DoctorResult>;

void CheckKernelAndFuse(DoctorResults& results);

// Adds only the warnings of this machine's mounts.
void CheckMounts(DoctorResults& results);

// Whether the units that this machine is set up for are enabled and run. Adds nothing without systemd.
void CheckUnits(DoctorResults& results);

// Adds only warnings, of the disks of a server that systemd runs on a machine of its own.
void CheckDisks(DoctorResults& results);
// The values of a key in a file of /etc/cairn.
std::vector<std::string> PackagedSetting(const std::string& file, const std::string& key);

// Resolves the configured masters, and the masters and chunkservers of `status`, and connects to every
// address.
void CheckNamesAndPorts(const std::vector<std::string>& masters, const proto::StatusResponse& status,
                        DoctorResults& results);

// Which one master, etcd member, chunkserver or host the cluster cannot do without.
void CheckSingleFailures(const proto::StatusResponse& status, AdminClient& admin, DoctorResults& results);

}  // namespace cairn::cli
