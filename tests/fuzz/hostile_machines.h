// Sends senseless invitations and MachineRequests to a new master, and checks the registry after each.
// Shared by the coverage-guided fuzzer and the seeded test. Thread-safety: none.
#pragma once

#include <gtest/gtest.h>

#include <set>
#include <string>

#include "common/identity/machine.h"
#include "master/leader/components.h"
#include "master/machines/master_machines.h"
#include "tests/fuzz/composer.h"
#include "tests/master/fakes.h"

namespace cairn::fuzz {

class HostileMachines {
 public:
  explicit HostileMachines(Composer* composer) : composer_(*composer) {
    group_.set_answered_by("m0");
    proto::MasterStatus* leader = group_.add_masters();
    leader->set_name("m0");
    leader->set_role("leader");
    leader->set_address("m0:9400");
  }

  void Talk() {
    if (composer_.Below(3) == 0) Invite();
    const Request request = Compose();
    const bool stranger = parts().machines.Find(identity::MachineId(request.secret())) == nullptr &&
                          !tokens_.contains(request.token_secret());
    const bool preview = request.action() == Request::PREVIEW || request.action() == Request::PREVIEW_LEAVE ||
                         request.action() == Request::PREVIEW_ADDRESS;
    const std::string before = CheckedRegistry();
    const auto view = parts().machine_requests.Answer(request, group_);
    if (view.ok()) composer_.Learn(*view);
    const bool changed = CheckedRegistry() != before;
    EXPECT_FALSE(stranger && view.ok()) << request.ShortDebugString();
    EXPECT_FALSE(changed && (preview || !view.ok())) << request.ShortDebugString();
    h_.Settle();
  }

  size_t enrolled() { return parts().machines.all().size(); }

 private:
  using Request = proto::MachineRequest;

  master::Components& parts() { return h_.core().parts(); }
  bool Mostly() { return composer_.Below(8) != 0; }
  std::string Name() { return "m" + std::to_string(composer_.Below(5)); }
  std::string Secret() { return std::string(31, 's') + static_cast<char>('a' + composer_.Below(12)); }

  void Invite() {
    proto::SecurityRequest invite;
    if (!Mostly()) composer_.Fill(&invite);
    composer_.Fill(invite.mutable_machine()->mutable_roles());
    if (!Mostly()) invite.mutable_machine()->set_replaces(Name());
    invite.set_force(!Mostly());
    master::MachineWarnings warnings;
    const auto grants = parts().machine_enrolment.PlanInvitation(invite, group_, &warnings);
    const std::string token = std::to_string(tokens_.size() + 1);
    if (grants.ok() && parts().join_tokens.Create(*grants, invite, token).ok()) tokens_.insert(token);
  }

  // Most fields are valid, or the first check would refuse every request.
  Request Compose() {
    Request request;
    composer_.Fill(&request);
    if (composer_.Below(2) == 0) request.set_action(Request::ENROL);
    if (Mostly()) request.set_secret(Secret());
    if (Mostly()) request.set_token_secret(std::to_string(tokens_.size()));
    if (Mostly()) request.set_name(Name());
    if (Mostly()) request.set_host(Mostly() ? request.name() : Name());
    if (Mostly()) request.set_other(identity::MachineId(Secret()));
    return request;
  }

  // Names and hosts end up in other machines' configuration files.
  std::string CheckedRegistry() {
    std::string bytes = parts().machines.founding().SerializeAsString();
    std::set<std::string> names;
    for (const auto& [id, machine] : parts().machines.all()) {
      bytes += machine.SerializeAsString();
      EXPECT_EQ((machine.name() + machine.host()).find_first_of(" \t\n,=/\"'#$"), std::string::npos);
      EXPECT_TRUE(!master::IsMemberMachine(machine) || names.insert(machine.name()).second) << machine.name();
    }
    return bytes;
  }

  Composer& composer_;
  master::Harness h_;
  proto::MasterGroupStatus group_;
  std::set<std::string> tokens_;
};

}  // namespace cairn::fuzz
