// What the master and `cairn machine` must agree on.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/status.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::identity {

inline constexpr uint16_t kMachineMasterPort = 9400;
inline constexpr uint16_t kMachineChunkserverPort = 9410;
// Not etcd's usual ports, which Debian's own etcd.service takes.
inline constexpr uint16_t kMachineEtcdPort = 9479;
inline constexpr uint16_t kMachineEtcdPeerPort = 9478;

Status CheckMachineName(const std::string& name);
Status CheckMachineHost(const std::string& host);
// host:port, with brackets around an IPv6 address.
std::string MachineAddress(const std::string& host, uint16_t port);
std::string MachineId(const std::string& secret);

// Some of "master", "chunkserver", "client" and "gateway".
std::vector<std::string> MachineRoleNames(const proto::MachineRoles& roles);
// The roles of the identities that a machine gets. A master's machine is also an administrator.
std::vector<proto::Role> IdentityRolesOf(const proto::MachineRoles& roles);
// Enrolment makes an ordinary join token for each of them, with this secret.
std::string RoleTokenSecret(const std::string& machine_secret, proto::Role role);

}  // namespace cairn::identity
