// Serves a write-back, or the answer to a recall, with more seals than one round may record. A large hole
// punch ends in one.
//
// Seals may be told ahead of their commit, so they are recorded a slice per round, and the rest of the
// message is served as usual. The stream's later messages wait behind it. If the stream ends, all of them
// count as lost on the way, and the client repeats them.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "master/runtime/channels.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class CommitPipeline;
class LeaseBroker;
class RoundClock;
class Scheduler;
class SessionRegistry;
class SizeChanges;
struct CoreOptions;
struct Session;

class LargeCommits {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    SessionRegistry& sessions;
    LeaseBroker& broker;
    SizeChanges& size_changes;
  };
  using Serve = std::function<void(Session&, proto::ClientMessage&)>;

  LargeCommits(const Deps& deps, Serve serve) : deps_(deps), serve_(std::move(serve)) {}

  // True if it has taken the message, to serve it later.
  bool Take(const std::shared_ptr<SessionChannel>& channel, proto::ClientMessage& message);

 private:
  class Backlog;

  void Start(std::unique_ptr<Backlog> backlog);

  const Deps deps_;
  const Serve serve_;
  std::map<const SessionChannel*, Backlog*> backlogs_;  // the scheduler owns them
};

}  // namespace cairn::master
