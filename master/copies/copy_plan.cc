#include "master/copies/copy_plan.h"

#include <algorithm>
#include <tuple>

namespace cairn::master {
namespace {

int DistanceBetween(const HolderCandidate& a, const HolderCandidate& b) {
  if (a.zone != b.zone) return 3;
  if (a.rack != b.rack) return 2;
  return a.host != b.host ? 1 : 0;
}

}  // namespace

std::vector<ServerId> ChooseHolders(std::vector<HolderCandidate> candidates, size_t count) {
  std::vector<HolderCandidate> chosen;
  const auto merit = [&chosen](const HolderCandidate& candidate) {
    int nearest = 3;
    for (const HolderCandidate& other : chosen)
      nearest = std::min(nearest, DistanceBetween(candidate, other));
    return std::tuple(nearest, candidate.has, -int64_t{candidate.server.value()});
  };
  std::vector<ServerId> holders;
  while (chosen.size() < count && !candidates.empty()) {
    const auto best = std::ranges::max_element(candidates, {}, merit);
    holders.push_back(best->server);
    chosen.push_back(*best);
    candidates.erase(best);
  }
  std::ranges::sort(holders);
  return holders;
}

bool MayRemoveCopy(const CopyFacts& copy) {
  if (!copy.complete) return copy.kind != CopyKind::kFollowing || !copy.on_holder;
  switch (copy.kind) {
    case CopyKind::kFollowing:
      return copy.superseded || (!copy.on_holder && copy.holders_ready && copy.all_wanted);
    case CopyKind::kStuck:
    case CopyKind::kOtherKey:
      return copy.superseded || (!copy.on_holder && copy.holders_ready);
    case CopyKind::kEarlier:
      return !copy.keep_earlier && copy.holders_ready;
  }
  return false;
}

}  // namespace cairn::master
