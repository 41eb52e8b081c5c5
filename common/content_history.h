// Which bytes a file's generations have changed. An operation that says nothing counts as a change of all.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <cstdint>

#include "proto/cairn/types.pb.h"

namespace cairn {

// Notes that `generation` changed no byte that the file had, except within [begin, end).
inline void Explain(uint64_t generation, uint64_t begin, uint64_t end, proto::ContentHistory* history) {
  constexpr int kMaxOverwrites = 3;
  history->set_explained(history->explained() + 1);
  if (begin >= end) return;
  auto& overwrites = *history->mutable_overwrites();
  if (overwrites.size() >= kMaxOverwrites) {
    overwrites[1].set_begin(std::min(overwrites[0].begin(), overwrites[1].begin()));
    overwrites[1].set_end(std::max(overwrites[0].end(), overwrites[1].end()));
    overwrites.DeleteSubrange(0, 1);
  }
  proto::Overwrite& added = *overwrites.Add();
  added.set_generation(generation);
  added.set_begin(begin);
  added.set_end(end);
}

struct ContentVersion {
  uint64_t generation = 0;
  const proto::ContentHistory& history;
};

// Whether bytes [begin, end) of a file, which it had `then`, are certain to be the same `now`.
inline bool KeptBytes(ContentVersion then, ContentVersion now, uint64_t begin, uint64_t end) {
  const auto touches = [&](const proto::Overwrite& each) {
    return each.generation() > then.generation && each.begin() < end && each.end() > begin;
  };
  return now.generation >= then.generation &&
         now.generation - then.generation == now.history.explained() - then.history.explained() &&
         std::ranges::none_of(now.history.overwrites(), touches);
}

}  // namespace cairn
