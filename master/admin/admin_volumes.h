// Lists, creates, changes and removes volumes for administrators.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <utility>

#include "proto/cairn/volumes.pb.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class IdAllocator;
class LeaseBroker;
class MetaReader;
class RoundClock;
class Scheduler;
class ServerRegistry;
class SessionRegistry;
class SpaceGuard;
class VolumeLimits;

class VolumeAdmin {
 public:
  struct Deps {
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    const SpaceGuard& space;
    EventLog& events;
    const ServerRegistry& servers;
    const SessionRegistry& sessions;
    LeaseBroker& broker;
    VolumeLimits& limits;
    std::function<void()> changed;
  };
  using Done = std::function<void(proto::VolumesResponse)>;

  explicit VolumeAdmin(Deps deps) : deps_(std::move(deps)) {}

  // A change first recalls the leases on what it touches, and is answered when it is durable.
  void Answer(const proto::VolumesRequest& request, Done done);
  void List(google::protobuf::RepeatedPtrField<proto::VolumeInfo>* volumes) const;

 private:
  const Deps deps_;
};

}  // namespace cairn::master
