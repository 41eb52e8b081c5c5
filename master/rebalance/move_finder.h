// Walks the chunks of the fullest servers and finds the moves that a BalanceModel accepts. A plan and the
// moves that are carried out both come from here.
//
// Thread-safety: none; one owner.
#pragma once

#include <deque>
#include <map>
#include <optional>

#include "master/rebalance/move_group.h"
#include "master/rebalance/rebalance_scope.h"

namespace cairn::master {

class MoveFinder {
 public:
  struct Candidate {
    MoveGroup group;
    BalanceChunk chunk;
    proto::ChunkRecord record;
  };

  MoveFinder(const MetaReader& reader, const ServerRegistry& servers) : reader_(reader), servers_(servers) {}

  // The server's next chunk, which stays the next until Pop. Zero: none is left.
  ChunkId Peek(ServerId source);
  void Pop(ServerId source) { lists_.at(source).page.pop_front(); }
  void Rewind() { lists_.clear(); }

  // Empty if the chunk may not move at all; the model then learns why.
  std::optional<Candidate> Examine(ChunkId chunk, ServerId source, const BalanceScope& scope,
                                   BalanceModel* model) const;

 private:
  struct List {
    ChunkId read_through;
    std::deque<ChunkId> page;
  };

  const MetaReader& reader_;
  const ServerRegistry& servers_;
  std::map<ServerId, List> lists_;
};

}  // namespace cairn::master
