// Changes the cluster's settings, and asks chunkservers what they run with.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "common/status.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class BatchWriter;
class Commander;
class EventLog;
class RoundClock;
class ServerRegistry;

class SettingsAdmin {
 public:
  struct Deps {
    const RoundClock& time;
    BatchWriter& batch;
    EventLog& events;
    const ServerRegistry& servers;
    Commander& commander;
    std::function<void()> changed;
  };

  explicit SettingsAdmin(Deps deps) : deps_(std::move(deps)) {}

  void Answer(const proto::SettingsRequest& request,
              const std::function<void(proto::SettingsResponse)>& done) const;
  void Inspect(const proto::InspectRequest& request, std::function<void(proto::InspectResponse)> done);

 private:
  Result<std::string> Change(const proto::SettingsRequest& request) const;

  const Deps deps_;
};

}  // namespace cairn::master
