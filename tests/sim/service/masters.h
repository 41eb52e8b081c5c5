// The masters as peers and checkers see them: a single one (master_node.h) or several (master_group.h).
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "tests/master/test_master.h"
#include "tests/sim/os/network.h"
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

  virtual std::vector<NodeId> nodes() const = 0;
  std::vector<std::string> addresses() const {
    std::vector<std::string> all;
    for (const NodeId each : nodes()) all.push_back(AddressOf(each));
    return all;
  }
  // The term in which the master on that machine accepts connections now.
  virtual std::optional<MasterTerm> TermAt(NodeId node) = 0;
  virtual proto::MasterProbe Probe(NodeId node) = 0;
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
  // Stops all masters, and starts them with nothing but this restored store.
  virtual void Restore(master::MetaStore* store) = 0;
};

}  // namespace cairn::sim::service
