// Places new chunks as Place does, without a look at every server: it draws servers by weight, and rejects
// those that share more with the ones drawn than they have to.
//
// Thread-safety: constant after construction.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "master/placement/placement.h"

namespace cairn::master {

class PlacementIndex {
 public:
  // `request` keeps and excludes nothing.
  PlacementIndex(const PlacementRequest& request, const std::vector<PlacementServer>& servers);

  // N servers; none if they are hard to find, and Place has to decide.
  std::vector<ServerId> Draw(uint64_t seed) const;

 private:
  // Zone, rack, host and the policy's failure domain, as numbers.
  using Domains = std::array<size_t, 4>;
  struct Candidate {
    ServerId server;
    Domains domains;
  };

  bool Fits(const Candidate& candidate, const std::vector<const Candidate*>& chosen) const;

  uint32_t replicas_;
  Domains distinct_{};
  WeightedChoice<Candidate> candidates_;
  WeightedChoice<std::vector<ServerId>> copysets_;
};

}  // namespace cairn::master
