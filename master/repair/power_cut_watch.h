// After chunkservers have lost power, finds what they lost before a client is shown it.
//
// The comparison of replicas finds every lost seal, but may take an hour. Meanwhile the members are asked
// about each chunk that a client wants. Chunks that were open are found by recalling their write leases.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <unordered_set>

#include "common/ids.h"
#include "common/service_rules.h"
#include "master/state/chunk_queries.h"

namespace cairn::master {

class CommitPipeline;
class LeaseBroker;
class PowerLossRecovery;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;
class SessionRegistry;

class PowerCutWatch {
 public:
  struct Deps {
    ServiceRules rules;
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    const ServerRegistry& servers;
    const SessionRegistry& sessions;
    LeaseBroker& broker;
    PowerLossRecovery& rollbacks;
    ReplicaAudit& audit;
    RepairManager& repair;
  };

  explicit PowerCutWatch(const Deps& deps) : deps_(deps) {}

  // Takes up the checks of the previous term.
  void Start();
  // `floor` is the server's minimum epoch, or zero unless it may have lost unsynced writes.
  void OnRegistered(ServerId server, Epoch floor);
  void Tick();

  // No server has lost power lately, as is nearly always so.
  bool idle() const { return suspects_.empty(); }
  // The search for rolled-back files is still running.
  bool Searching() const;
  // More files may be rolled back once a server that is down returns.
  bool AwaitsServer() const;
  // Whether the chunk in which the file ends, or one of [first, first + count), may be about to be rolled
  // back. Starts what decides that.
  bool InDoubt(InodeId inode, uint64_t first = 0, uint32_t count = 0);
  // The file ends in or before chunk `index`, and all that hold its unsynced end are down. Only when they
  // return will it be known whether they lost power.
  bool EndIsAway(InodeId inode, uint64_t index) const;

 private:
  struct Suspect {
    Epoch floor;
    std::unordered_set<ChunkId> asked;  // since its registration; bounded
  };
  enum class Copy : uint8_t { kPresent, kAwaited, kAbsent };

  Copy CopyAt(ServerId server, ChunkId chunk, Epoch sealed);
  bool SealInDoubt(ChunkId chunk);
  // False if the chunk needs no rollback, or cannot have one.
  bool RollBack(ChunkId chunk, const proto::ChunkRecord& record);
  void RecallWriters();
  void DismissSuspects();
  void Record(ServerId server, Epoch floor, bool checked);

  const Deps deps_;
  std::map<ServerId, Suspect> suspects_;
  int64_t returned_ns_ = 0;  // when the last of them registered
  int64_t active_ns_ = 0;    // when a rollback or a recall was last under way
  ListedChunk open_cursor_;
  bool open_chunks_seen_ = false;  // all of them, since the last registration
};

}  // namespace cairn::master
