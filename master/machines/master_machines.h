// Compares the masters' machines on record with the masters and etcd members that the leader sees.
// `masters` is always MachineRegistry::Masters().
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <vector>

#include "common/status.h"
#include "proto/cairn/admin.pb.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::master {

using MachineRecords = std::vector<proto::MachineRecord>;

inline constexpr int kFoundingMachines = 3;
inline constexpr int kMaxMasterMachines = 7;

inline bool IsMemberMachine(const proto::MachineRecord& machine) {
  return machine.state() == proto::MachineRecord::MEMBER;
}
inline bool IsServerMachine(const proto::MachineRecord& machine) {
  return machine.roles().master() || machine.roles().chunkserver();
}
bool IsMasterOn(const proto::MachineRecord& machine, const proto::MasterStatus& master);
// Whether the master that answers runs on this machine, or on any of these.
bool RunsLeader(const proto::MachineRecord& machine, const proto::MasterGroupStatus& group);
bool AnyRunsLeader(const MachineRecords& masters, const proto::MasterGroupStatus& group);

// The addresses of the masters' machines, then those of masters that were set up by hand, whatever their
// state.
Result<std::vector<std::string>> MasterAddressesFor(const MachineRecords& masters,
                                                    const proto::MasterGroupStatus& group);
// Refuses to lose etcd's quorum or the last master that can lead.
Status CheckMasterCanGo(const proto::MachineRecord& machine, const MachineRecords& masters,
                        const proto::MasterGroupStatus& group);
// A removed machine that boots starts its master before it learns of its removal. These are the names of such
// masters that have stopped again.
std::vector<std::string> LeftoverMasters(const MachineRecords& masters,
                                         const proto::MasterGroupStatus& group);

}  // namespace cairn::master
