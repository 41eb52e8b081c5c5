// Walks the chunks of the fullest servers and finds the moves that a BalanceModel accepts. A plan and the
// moves that are carried out both come from here.
//
// Thread-safety: none; one owner.
#pragma once

#include <map>
#include <optional>

#include "master/rebalance/move_group.h"
#include "master/rebalance/rebalance_scope.h"
#include "master/state/chunks/chunk_cursor.h"

namespace cairn::master {

class MoveFinder {
 public:
  struct Candidate {
    MoveGroup group;
    BalanceChunk chunk;
    proto::ChunkRecord record;
    MoveObstacle obstacle = MoveObstacle::kNone;  // wherever it would go
    bool on_compared_disks = true;                // unless it has another class than the scope
  };

  MoveFinder(const MetaReader& reader, const ServerRegistry& servers) : reader_(reader), servers_(servers) {}

  // The server's next chunk, which stays the next until Pop. Zero: none is left.
  ChunkId Peek(ServerId source);
  void Pop(ServerId source) { lists_.at(source).Next(reader_); }
  void Rewind() { lists_.clear(); }

  // Empty if the chunk is gone or empty, or moves with another.
  std::optional<Candidate> Examine(ChunkId chunk, const BalanceScope& scope) const;

 private:
  const MetaReader& reader_;
  const ServerRegistry& servers_;
  std::map<ServerId, ChunkCursor> lists_;
};

}  // namespace cairn::master
