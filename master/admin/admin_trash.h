// The trash of all volumes, for administrators who have no session, as at the console.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class LeaseBroker;
class MetaReader;
class RoundClock;
class Scheduler;
class SessionRegistry;
struct QuotaDeps;

class TrashAdmin {
 public:
  using Done = std::function<void(proto::TrashResponse)>;

  struct Deps {
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const SessionRegistry& sessions;
    LeaseBroker& broker;
    const QuotaDeps& quota;
  };

  explicit TrashAdmin(const Deps& deps) : deps_(deps) {}

  // A change first recalls what clients have cached of the file and its directory.
  void Answer(const proto::TrashRequest& request, Done done);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
