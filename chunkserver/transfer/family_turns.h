// Lets the versions of a chunk arrive one at a time, each beside the one before it. A version that skips
// others shares fewer blocks with its lender, and those in between are then sent and stored twice.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <set>
#include <unordered_map>

#include "common/ids.h"

namespace cairn::chunkserver {

class FamilyTurns {
 public:
  // Ask until it returns true, and call Leave in any case.
  bool TryTake(ChunkId family, ChunkId chunk) {
    Line& line = lines_[family];
    line.members.insert(chunk);
    const auto distance = [&line](ChunkId each) {
      return std::max(each, line.last).value() - std::min(each, line.last).value();
    };
    if (line.taken || std::ranges::min(line.members, {}, distance) != chunk) return false;
    line.last = chunk;
    line.taken = true;
    return true;
  }

  void Leave(ChunkId family, ChunkId chunk) {
    Line& line = lines_[family];
    line.members.erase(chunk);
    if (line.last == chunk) line.taken = false;
    if (line.members.empty()) lines_.erase(family);
  }

 private:
  struct Line {
    std::set<ChunkId> members;
    ChunkId last;
    bool taken = false;
  };

  std::unordered_map<ChunkId, Line> lines_;
};

}  // namespace cairn::chunkserver
