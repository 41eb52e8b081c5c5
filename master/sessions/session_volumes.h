// Records in which volumes each session has had a lease or a lock, so that a new master's grace period holds
// up only the volumes that missing sessions used. Every session counts as a user of the root volume.
//
// The first lease or lock in a volume waits for that entry. A session counts as a user of all volumes if it
// has used over 64, was opened below feature level 7, or has lived through a loss of the log's end or a
// restore.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "common/ids.h"
#include "common/service_rules.h"

namespace cairn::master {

class CommitPipeline;
class MetaReader;
class MetadataLog;
class RoundClock;
class Scheduler;
class SessionRegistry;
struct Session;

class SessionVolumes {
 public:
  struct Deps {
    const MetadataLog& log;
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    SessionRegistry& sessions;
    std::function<bool()> has_volumes;
    ServiceRules rules;
  };

  explicit SessionVolumes(Deps deps) : deps_(std::move(deps)) {}

  // After the sessions on record were loaded.
  void Start();
  void OnOpened(Session& session);
  // After its claims were taken.
  void OnReturned(const Session& session);
  // Call before the session hears of a lease or lock. True if that must wait for this round's batch.
  bool NoteUse(Session& session, InodeId inode);

  // Whether a missing session may hold something on the inode.
  bool InGrace(InodeId inode) const;

 private:
  void Store(const Session& session);

  const Deps deps_;
  std::set<SessionId> awaited_everywhere_;
  std::map<uint64_t, std::set<SessionId>> awaited_;  // by volume
};

}  // namespace cairn::master
