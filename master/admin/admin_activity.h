// Names the busiest clients, users and files, and the slowest disks.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "proto/cairn/activity.pb.h"

namespace cairn::master {

class ActivityMeter;
class MetaReader;
class ServerRegistry;

class ActivityAdmin {
 public:
  struct Deps {
    const MetaReader& shown;
    const ServerRegistry& servers;
    const ActivityMeter& meter;
  };

  explicit ActivityAdmin(const Deps& deps) : deps_(deps) {}

  void Answer(const proto::ActivityRequest& request,
              const std::function<void(proto::ActivityResponse)>& done) const;

 private:
  const Deps deps_;
};

}  // namespace cairn::master
