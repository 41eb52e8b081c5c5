// The masters as peers and checkers see them: a single one (master_node.h) or several (master_group.h).
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "tests/master/test_master.h"
#include "tests/sim/world.h"

namespace cairn::sim::service {

// The master's end of a connection.
struct MasterTerm {
  NodeId node = kMaster;
  uint64_t epoch = 0;  // 0 for a single master
};

class Masters {
 public:
  virtual ~Masters() = default;

  // A master that would accept a connection from `peer` now.
  virtual std::optional<MasterTerm> Find(NodeId peer) = 0;
  // Whether a peer that has heard nothing from `term` for `silent_ms` has found a newer leader.
  bool IsSuperseded(const MasterTerm& term, NodeId peer, int64_t silent_ms) {
    return silent_ms >= 1'000 && Find(peer).value_or(term).epoch > term.epoch;
  }
  // Drops the event if the term is over.
  virtual void Push(const MasterTerm& term, master::Event event) = 0;
  // Called for every message that a master sends to a peer.
  virtual void OnOutput(const MasterTerm& /*term*/) {}

  // The leader of the newest term; null once that has ended.
  virtual master::TestMaster* core() = 0;
  bool up() { return core() != nullptr; }
  // True while core() may hold changes that will never be committed.
  virtual bool committing() const { return false; }
  // Runs `call` in the leader's next round, if there is one.
  virtual void Post(std::function<void(master::TestMaster&)> call) = 0;
  // The machine that leads, or led last.
  virtual NodeId node() const = 0;
  // Syncs on that machine take until then.
  virtual void StallDisk(int64_t until) = 0;
};

}  // namespace cairn::sim::service
