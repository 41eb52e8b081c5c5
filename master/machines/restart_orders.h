// Carries the orders of `cairn machine restart` to the machines' syncs, and their answers back. It is never
// stored: the command repeats its order every second, also to a new leader, and an order that is not repeated
// lapses. So nothing restarts once nobody watches the cluster's health.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "common/status.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::master {

class RestartOrders {
 public:
  // kBusy while the command runs on another machine than `by`.
  Status Post(const std::string& by, const proto::MachineRequest& request, int64_t now_ns,
              proto::MachineView* view);
  // Takes the machine's answer, or else gives it the order if there is one for it.
  void Sync(const std::string& machine, const proto::MachineRequest& request, int64_t now_ns,
            proto::MachineView* view);

 private:
  bool IsLive(int64_t now_ns) const;

  proto::RestartOrder order_;
  std::string by_;
  int64_t posted_ns_ = 0;
  bool taken_ = false;
  std::set<std::string> answered_;
  std::map<std::string, proto::RestartAnswer> unheard_;
};

}  // namespace cairn::master
