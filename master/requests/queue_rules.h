// The master's side of write-behind (docs/design/write-behind.md). A mount that has a directory's write lease
// answers changes in it by itself, and sends them later as ordinary requests, each with Request.queued.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/runtime/operation.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class DeleteAhead;
class LeaseBroker;
class LeaseTable;
class MetaReader;
class Scheduler;
class ServerRegistry;
class SessionRegistry;
class SpaceGuard;
struct CoreOptions;

class QueueRules {
 public:
  struct Deps {
    const CoreOptions& options;
    Scheduler& scheduler;
    const MetaReader& meta;
    const SpaceGuard& space;
    const ServerRegistry& servers;
    SessionRegistry& sessions;
    const LeaseTable& leases;
    LeaseBroker& broker;
    DeleteAhead& delete_ahead;
  };
  // What one request remembers between its steps.
  struct Wait {
    bool had_turn = false;
    bool authorized = false;
    bool prepared = false;
    int passes = 0;
    std::vector<std::pair<InodeId, Epoch>> directories;
  };

  explicit QueueRules(const Deps& deps) : deps_(deps) {}

  // Before each step of any request. False: it waits, for its predecessor or for other sessions' queues, and
  // is woken. An error refuses it.
  Result<bool> Admit(const Operation& operation, const proto::Request& request, Wait& wait);
  // A queued request has been answered.
  void OnAnswered(SessionId session, uint64_t number, bool applied);

  // Why no write lease is granted on this directory.
  Status CheckAllowed(InodeId directory) const;
  // Whether a whole queue of new files is sure to fit there.
  bool HasRoom(InodeId directory) const;

 private:
  Result<bool> AwaitTurn(const Operation& operation, const proto::Request& request, Wait& wait);
  Status CheckHeld(SessionId session, const proto::Request& request) const;
  bool OthersHaveDrained(const Operation& operation, const proto::Request& request, Wait& wait);
  bool FitsQuotas(InodeId directory) const;

  const Deps deps_;
};

}  // namespace cairn::master
