// What must have become of the simulated service when the faults are over: every chunk has all its copies, and what replicas and names say
// agrees with what applications were told.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/service/client_node.h"
#include "tests/sim/service/history.h"
#include "tests/sim/service/masters.h"
#include "tests/sim/service/server_node.h"

namespace cairn::sim::service {

class Wholeness {
 public:
  Wholeness(World* world, Masters* master, History* history, const std::vector<std::unique_ptr<ServerNode>>* servers,
            const std::vector<std::unique_ptr<ClientNode>>* clients)
      : world_(*world), master_(*master), history_(*history), servers_(*servers), clients_(*clients) {}

  // Empty: everything is whole.
  std::string WhyNot() const;
  std::string WhyNotAsPolicySays() const;
  // A copy that nobody asks for; empty: there is none.
  std::string WhatIsLeftOver() const;
  // What is damaged then can be mended from two intact copies.
  bool EverythingIsThreefold() const;
  // What a reader would be shown now.
  void CheckContents() const;
  // A server in service that still has bytes; empty: nobody.
  std::string WhoHasBytes() const;

 private:
  using EachChunk = std::function<void(ChunkId chunk, const proto::ChunkRecord& record)>;
  void ForEachChunk(const EachChunk& fn) const;
  std::string WhyNot(ChunkId chunk, const proto::ChunkRecord& record) const;
  std::string WhyNotClosed(const proto::ChunkRecord& record) const;
  void CheckMetadata() const;
  std::string ConditionOf(ChunkId chunk, ServerId server) const;
  bool InService(ServerId server) const;

  World& world_;
  Masters& master_;
  History& history_;
  const std::vector<std::unique_ptr<ServerNode>>& servers_;
  const std::vector<std::unique_ptr<ClientNode>>& clients_;
};

}  // namespace cairn::sim::service
