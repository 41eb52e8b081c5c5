// What distinguishes one term of a leader from another: its identity and its random choices.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <string>

#include "proto/cairn/types.pb.h"

namespace cairn::master {

struct TermIdentity {
  std::string cluster_id;
  uint64_t incarnation = 0;          // higher than that of every earlier term; set when the leader starts
  proto::MasterDirectory directory;  // empty for a single master
};

// Seeds for placement. They follow from the start time alone, so a simulation replays exactly.
class SeedSequence {
 public:
  void Reset(uint64_t seed) { seed_ = seed; }
  uint64_t NextSeed() {
    seed_ = seed_ * 6364136223846793005ull + 1442695040888963407ull;
    return seed_;
  }

 private:
  uint64_t seed_ = 0;
};

}  // namespace cairn::master
