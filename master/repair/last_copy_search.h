// Finds the chunks that may be down to their last copy, ahead of the scans that evaluate everything on a
// lost server. A server is *suspect* while it is down, or has lost a disk whose replicas are not known yet.
// A chunk on a suspect server is looked at if
//
//   it is on a second one too, or lacked a copy before     found by merging the servers' lists
//   its policy survives only one loss                      found by walking that policy's directory
//
// This only changes the order of repairs: the scans still reach whatever it misses.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "master/repair/list_merge.h"
#include "master/state/chunks/governed_chunks.h"

namespace cairn::master {

class RepairStats;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;

class LastCopySearch {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    const ServerRegistry& servers;
    ReplicaAudit& audit;
    const RepairStats& stats;
    std::function<void(ChunkId)> evaluate;
  };

  explicit LastCopySearch(Deps deps) : deps_(std::move(deps)) {}

  // Begins anew if the suspects have changed.
  void Tick();
  // A little of it. False if it is done or has to wait for answers.
  bool Step();
  bool done() const { return replicas_.done() && fragments_.done() && !next_policy_ && fragile_.done(); }

 private:
  enum class Suspect : uint8_t { kDown, kLostDisk };

  void Begin();
  bool Congested(ServerId server) const;
  void Merge(ListMerge* lists, size_t least_suspects);
  void ReadPolicies();
  void Examine(ChunkId chunk);

  const Deps deps_;
  std::map<ServerId, Suspect> suspects_;
  ListMerge replicas_;
  ListMerge fragments_;
  bool fragile_root_ = false;
  std::optional<std::string> next_policy_;  // while they are read
  PolicyWalks fragile_;
  int64_t uncongested_ns_ = 0;  // when no suspect last had too many questions to answer
};

}  // namespace cairn::master
