#include "master/machines/master_machines.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/identity/machine.h"
#include "master/access/token_addresses.h"

namespace cairn::master {
namespace {

std::string MasterAddressOn(const proto::MachineRecord& machine) {
  return identity::MachineAddress(machine.host(), identity::kMachineMasterPort);
}

bool MachineCanLead(const proto::MachineRecord& machine, const proto::MasterGroupStatus& group) {
  return std::ranges::any_of(group.masters(), [&](const proto::MasterStatus& master) {
    return IsMasterOn(machine, master) &&
           (master.role() == "leader" || (master.role() == "standby" && master.unfit().empty()));
  });
}

const proto::EtcdMemberStatus* EtcdMemberOn(const proto::MachineRecord& machine,
                                            const proto::MasterGroupStatus& group) {
  const std::string address = identity::MachineAddress(machine.host(), identity::kMachineEtcdPort);
  for (const proto::EtcdMemberStatus& member : group.etcd().members()) {
    if (member.address() == address) return &member;
  }
  return nullptr;
}

bool EtcdWorksOn(const proto::MachineRecord& machine, const proto::MasterGroupStatus& group) {
  if (const auto* member = EtcdMemberOn(machine, group))
    return member->role() != "down" && member->problem().empty();
  // The leader watches a new member only from its own next start.
  return machine.report().problem().empty() && MachineCanLead(machine, group);
}

// A machine that is leaving may still count for etcd's majority, but can be switched off at any moment.
Status CheckEtcdQuorumWithout(const proto::MachineRecord& machine, const MachineRecords& masters,
                              const proto::MasterGroupStatus& group) {
  uint32_t voters = 0;
  uint32_t working = 0;
  std::string missing;
  for (const proto::MachineRecord& other : masters) {
    if (other.state() == proto::MachineRecord::REMOVED) continue;
    if (other.report().votes()) ++voters;
    if (other.id() == machine.id()) continue;
    if (!IsMemberMachine(other)) {
      missing += "; " + other.name() + " is still leaving";
    } else if (!other.report().votes()) {
      missing += "; " + other.name() + " is still joining";
    } else if (!EtcdWorksOn(other, group)) {
      missing += "; etcd on " + other.name() + " does not work";
    } else {
      ++working;
    }
  }
  voters = std::max(voters, group.etcd().voters()) - (machine.report().votes() ? 1 : 0);
  if (working > voters / 2) return Status::Ok();
  return {
      StatusCode::kFailedPrecondition,
      fmt::format("removing {} would cost etcd its quorum: {} of the {} other voters can be counted on{}. "
                  "First wait for, repair or remove the others (see `cairn master list`)",
                  machine.name(), working, voters, missing)};
}

}  // namespace

// An administrator may have changed one of the two in master.conf. A master made by hand may have taken over
// one of them from a removed machine.
bool IsMasterOn(const proto::MachineRecord& machine, const proto::MasterStatus& master) {
  const bool name = master.name() == machine.name();
  const bool address = master.address() == MasterAddressOn(machine);
  return machine.state() == proto::MachineRecord::REMOVED ? name && address : name || address;
}

bool RunsLeader(const proto::MachineRecord& machine, const proto::MasterGroupStatus& group) {
  return machine.roles().master() && machine.state() != proto::MachineRecord::REMOVED &&
         std::ranges::any_of(group.masters(), [&](const proto::MasterStatus& master) {
           return master.name() == group.answered_by() && IsMasterOn(machine, master);
         });
}

bool AnyRunsLeader(const MachineRecords& masters, const proto::MasterGroupStatus& group) {
  return std::ranges::any_of(masters, [&](const auto& machine) { return RunsLeader(machine, group); });
}

Result<std::vector<std::string>> MasterAddressesFor(const MachineRecords& masters,
                                                    const proto::MasterGroupStatus& group) {
  std::vector<std::string> addresses;
  for (const proto::MachineRecord& machine : masters) {
    if (IsMemberMachine(machine)) addresses.push_back(MasterAddressOn(machine));
  }
  const bool by_hand = addresses.empty();
  for (const proto::MasterStatus& master : group.masters()) {
    if (by_hand ||
        std::ranges::none_of(masters, [&](const auto& machine) { return IsMasterOn(machine, master); }))
      addresses.push_back(master.address());
  }
  CAIRN_ASSIGN_OR_RETURN(const TokenAddresses chosen, ChooseTokenAddresses({}, addresses));
  return chosen.addresses;
}

Status CheckMasterCanGo(const proto::MachineRecord& machine, const MachineRecords& masters,
                        const proto::MasterGroupStatus& group) {
  const auto stays = [&](const proto::MachineRecord& other) {
    return other.id() != machine.id() && IsMemberMachine(other);
  };
  if (group.has_etcd() ? std::ranges::none_of(masters, stays) : RunsLeader(machine, group)) {
    return {StatusCode::kFailedPrecondition,
            machine.name() +
                " runs the cluster's only master: first add masters until there are three (`cairn machine "
                "invite --role master`), or end the cluster with `cairn machine leave --force` there"};
  }
  if (!group.has_etcd()) return Status::Ok();
  // An administrator may have given the masters an etcd that runs elsewhere.
  const auto has_member = [&](const proto::MachineRecord& other) {
    return other.report().votes() || EtcdMemberOn(other, group) != nullptr;
  };
  if (std::ranges::any_of(masters, has_member))
    CAIRN_RETURN_IF_ERROR(CheckEtcdQuorumWithout(machine, masters, group));
  if (std::ranges::any_of(masters,
                          [&](const auto& other) { return stays(other) && MachineCanLead(other, group); }))
    return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          "without " + machine.name() +
              " no master could lead: first start or repair another (see `cairn master list`)"};
}

std::vector<std::string> LeftoverMasters(const MachineRecords& masters,
                                         const proto::MasterGroupStatus& group) {
  std::vector<std::string> names;
  for (const proto::MasterStatus& master : group.masters()) {
    bool removed = false;
    bool present = false;
    for (const proto::MachineRecord& machine : masters) {
      if (machine.state() == proto::MachineRecord::REMOVED) {
        removed |= IsMasterOn(machine, master);
      } else {
        present |= machine.name() == master.name();
      }
    }
    if (master.role() == "down" && removed && !present) names.push_back(master.name());
  }
  return names;
}

}  // namespace cairn::master
