// Lets machines in. A machine's token buys one ordinary join token for each identity that its roles need.
// Their secrets follow from the machine's own, so it can repeat every step without a new token.
//
// Thread-safety: core thread only.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "master/machines/machine_removal.h"

namespace cairn::master {

class MachineEnrolment {
 public:
  struct Deps {
    const MetaReader& meta;
    EventLog& events;
    JoinTokens& tokens;
    MachineRegistry& machines;
    MachineRemoval& removal;
  };

  struct Plan {
    proto::MachineRecord machine;
    std::optional<proto::TokenRecord> token;  // none: the request is a repetition
    std::set<std::string> replaced;           // ids
    bool takes_over = false;                  // it becomes the single master's machine
  };

  explicit MachineEnrolment(const Deps& deps) : deps_(deps) {}

  // Checks INVITE_MACHINE, and returns the grants of its token.
  Result<proto::TokenRecord> PlanInvitation(const proto::SecurityRequest& request,
                                            const proto::MasterGroupStatus& group,
                                            MachineWarnings* warnings) const;
  // ENROL or PREVIEW. A refusal changes nothing.
  Result<Plan> Enrol(const proto::MachineRequest& request, const proto::MasterGroupStatus& group,
                     MachineWarnings* warnings);
  // CHANGE_ADDRESS or PREVIEW_ADDRESS.
  Status ChangeAddress(proto::MachineRecord machine, const proto::MachineRequest& request);
  // Call in the round in which a join token was redeemed.
  void NoteJoined(const proto::IdentityRecord& joined);

 private:
  Result<Plan> MakePlan(const proto::MachineRequest& request, const proto::MasterGroupStatus& group,
                        MachineWarnings* warnings) const;
  Status PlanWithToken(const proto::TokenRecord& token, const proto::MachineRoles& added,
                       const proto::MasterGroupStatus& group, Plan* plan, MachineWarnings* warnings) const;
  void PlanTakeover(Plan* plan, MachineWarnings* warnings) const;
  Status CheckNewMaster(const std::string& replaced, const proto::MasterGroupStatus& group) const;
  Status CheckUnique(const Plan& plan) const;
  void ForgetFormerMasters(const Plan& plan, const proto::MasterGroupStatus& group);
  void MakeRoleTokens(const std::string& secret, proto::MachineRecord* machine, MachineWarnings* warnings);

  const Deps deps_;
};

}  // namespace cairn::master
