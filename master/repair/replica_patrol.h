// The replica check of `cairn fsck`, all the time and slowly, over every server in turn. It finds what no event tells of: a copy that a late
// message made after its chunk was erased, or one that a server lost without noticing. What it confirms is mended by the audit, as always.
//
//   a page of 500 replicas a second, and a new pass ten minutes after the last one began: about half an hour for each million replicas
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <string>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class ReplicaChecker;
class RoundClock;

class ReplicaPatrol {
 public:
  struct Deps {
    const RoundClock& time;
    ReplicaChecker& replica_checker;
  };

  explicit ReplicaPatrol(const Deps& deps) : deps_(deps) {}

  void Tick();

 private:
  void OnPage(const proto::FsckReplicasResponse& page);

  const Deps deps_;
  std::string cursor_;  // empty: the next pass begins
  int64_t next_ns_ = 0;
  int64_t next_pass_ns_ = 0;
  bool waits_ = false;  // for a page
};

}  // namespace cairn::master
