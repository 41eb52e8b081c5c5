// Answers a MachineRequest, apart from what blocks or needs the authority (service/machine_calls.h).
//
// Thread-safety: core thread only.
#pragma once

#include <set>
#include <string>

#include "master/machines/machine_enrolment.h"
#include "master/machines/restart_orders.h"

namespace cairn::master {

class MachineRequests {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    MachineRegistry& machines;
    MachineRemoval& removal;
    MachineEnrolment& enrolment;
  };

  explicit MachineRequests(const Deps& deps) : deps_(deps) {}

  // The view lacks etcd's seed. For FINISH_REMOVAL, the caller has removed the master from the group.
  Result<proto::MachineView> Answer(const proto::MachineRequest& request,
                                    const proto::MasterGroupStatus& group);

 private:
  Status Act(const proto::MachineRecord& self, const proto::MachineRequest& request,
             const proto::MasterGroupStatus& group, proto::MachineView* view);
  Status FoundEtcd(const proto::MasterGroupStatus& group, const std::string& by);
  void AddMasters(const proto::MasterGroupStatus& group, const std::set<std::string>& replaced,
                  proto::MachineView* view) const;
  void AddServers(const proto::MachineRequest& request, const std::set<std::string>& replaced,
                  proto::MachineView* view) const;

  const Deps deps_;
  RestartOrders restarts_;
};

}  // namespace cairn::master
