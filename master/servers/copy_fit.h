// The one answer to "does it fit?" for drains, `whatif` and policy changes. It plays the copies through as
// placement would make them, into the room that SpareRoom grants to moves. Chunks with the widest choice go
// first, because repair may well give them the room that others cannot do without. But chunks without a
// class go last, since they give way (class_pressure.h).
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "master/servers/server_registry.h"
#include "master/state/chunks/replica_sets.h"

namespace cairn::master {

// What a policy says about where copies may be.
struct PlacementRule {
  static PlacementRule Of(const proto::Policy& policy);
  auto operator<=>(const PlacementRule&) const = default;

  FailureDomain domain = FailureDomain::kServer;
  std::string storage_class;
  ServerSet allowed;
};

class CopyFit {
 public:
  struct Need {
    PlacementRule rule;
    std::vector<ServerId> keep;  // the members that stay, ascending
    uint32_t copies = 0;         // to add
    bool under_way = false;      // of an earlier job: it takes room, but is no part of the verdict
    std::string advice;          // follows the reason if there is no place
    auto operator<=>(const Need&) const = default;
  };
  struct Verdict {
    uint64_t homeless_chunks = 0;  // for lack of servers or of room
    std::string homeless_reason;
    uint64_t missing_bytes = 0;
    std::string missing_room;  // how much and where; empty if nothing is missing
  };

  CopyFit(const ServerRegistry& servers, std::set<ServerId> leaving, bool keeps_trash);

  // The most of `members` that may stay together under the rule, ascending.
  std::vector<ServerId> Compliant(const PlacementRule& rule, std::vector<ServerId> members) const;
  // False if too few servers can take these copies even now.
  bool Add(const Need& need, ChunkCount count);
  // Call once.
  Verdict Judge();

 private:
  using Choice = std::vector<const PlacementServer*>;
  struct Demand {
    ChunkCount count;
    std::string no_place;
    std::map<int, Choice> choices;  // the preferred servers first; none if there are too few failure domains
  };

  const std::vector<PlacementServer>& Candidates(const PlacementRule& rule);
  Demand DemandOf(const Need& need);
  double Room(ServerId id, const std::string& storage_class) const;
  void Take(ServerId id, const std::string& storage_class, double bytes);
  // Returns the bytes that found no room.
  uint64_t Pour(const Need& need, const Demand& demand);

  const ServerRegistry& servers_;
  const std::set<ServerId> leaving_;
  const bool keeps_trash_;
  std::map<PlacementRule, std::vector<PlacementServer>> candidates_;
  std::map<Need, Demand> demands_;
  std::map<std::string, int64_t> taken_;                   // by file system
  std::map<ServerId, std::vector<int64_t*>> disks_taken_;  // into taken_
};

}  // namespace cairn::master
