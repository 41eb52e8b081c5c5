// Which content of a range is right when replicas with the same stamp and valid checksums differ. Readers
// vote on bytes and the master on digests.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string_view>
#include <vector>

#include "common/ids.h"

namespace cairn::replication {

struct ContentBallot {
  ServerId server;
  std::string_view content;
};

struct ContentVote {
  // The content of all ballots, or else of more than half of the replicas. Absent replicas count against it,
  // so that two votes with dissent can never have different winners.
  std::optional<std::string_view> winner;
  std::vector<ServerId> outvoted;  // empty without a winner
};

// Precondition: at most one ballot from each of the chunk's `members`.
inline ContentVote VoteOnContent(const std::vector<ContentBallot>& ballots, size_t members) {
  for (const ContentBallot& candidate : ballots) {
    const auto votes =
        static_cast<size_t>(std::ranges::count(ballots, candidate.content, &ContentBallot::content));
    if (votes == ballots.size()) return {candidate.content, {}};
    if (2 * votes <= members) continue;
    ContentVote vote{candidate.content, {}};
    for (const ContentBallot& ballot : ballots) {
      if (ballot.content != candidate.content) vote.outvoted.push_back(ballot.server);
    }
    return vote;
  }
  return {};
}

}  // namespace cairn::replication
