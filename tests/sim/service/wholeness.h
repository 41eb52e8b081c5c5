// What must have become of the simulated service when the faults are over: every chunk has all its copies, and the metadata is consistent.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

class Wholeness {
 public:
  explicit Wholeness(Cluster* cluster) : world_(cluster->world), master_(cluster->masters), servers_(cluster->servers) {}

  // Empty: everything is whole.
  std::string WhyNot() const;
  std::string WhyNotAsPolicySays() const;
  // A copy that nobody asks for; empty: there is none.
  std::string WhatIsLeftOver() const;
  // A chunk that could be mended from two intact copies; none if there is no such chunk.
  ChunkId AnyThreefold() const;
  void CheckMetadata() const;
  // A server in service that still has bytes; empty: nobody.
  std::string WhoHasBytes() const;

 private:
  using EachChunk = std::function<void(ChunkId chunk, const proto::ChunkRecord& record)>;
  void ForEachChunk(const EachChunk& fn) const;
  std::string WhyNot(ChunkId chunk, const proto::ChunkRecord& record) const;
  std::string WhyNotClosed(const proto::ChunkRecord& record) const;
  std::string ConditionOf(ChunkId chunk, ServerId server) const;
  bool InService(ServerId server) const;

  World& world_;
  Masters& master_;
  const std::vector<std::unique_ptr<ServerNode>>& servers_;
};

}  // namespace cairn::sim::service
