#include "master/placement/placement_index.h"

#include <string>
#include <unordered_map>

namespace cairn::master {

PlacementIndex::PlacementIndex(const PlacementRequest& request, const std::vector<PlacementServer>& servers)
    : replicas_(request.replicas) {
  std::vector<const PlacementServer*> open;
  for (const PlacementServer& server : servers) {
    if (server.first_choice()) open.push_back(&server);
  }
  if (request.scatter_width > 0) {
    copysets_ = WeighCopysets(request, servers, open);
    return;
  }
  const std::array kinds{FailureDomain::kZone, FailureDomain::kRack, FailureDomain::kHost, request.domain};
  std::array<std::unordered_map<std::string, size_t>, 4> numbers;
  for (const PlacementServer* server : open) {
    Candidate candidate{server->server, {}};
    for (size_t kind = 0; kind < kinds.size(); ++kind) {
      candidate.domains[kind] =
          numbers[kind].try_emplace(FailureDomainKey(*server, kinds[kind]), distinct_[kind]).first->second;
      distinct_[kind] = numbers[kind].size();
    }
    candidates_.Add(candidate, server->weight());
  }
  distinct_.back() = SIZE_MAX;  // never shared
}

bool PlacementIndex::Fits(const Candidate& candidate, const std::vector<const Candidate*>& chosen) const {
  for (size_t kind = 0; kind < distinct_.size(); ++kind) {
    const auto shared = std::ranges::count_if(
        chosen, [&](const Candidate* other) { return other->domains[kind] == candidate.domains[kind]; });
    if (std::cmp_greater(shared, chosen.size() / distinct_[kind])) return false;
  }
  return true;
}

std::vector<ServerId> PlacementIndex::Draw(uint64_t seed) const {
  constexpr int kDraws = 200;
  if (!copysets_.empty()) return copysets_.Draw(&seed);
  std::vector<const Candidate*> chosen;
  std::vector<ServerId> placed;
  for (int draw = 0; draw < kDraws && !candidates_.empty(); ++draw) {
    const Candidate& candidate = candidates_.Draw(&seed);
    if (!Fits(candidate, chosen)) continue;
    chosen.push_back(&candidate);
    placed.push_back(candidate.server);
    if (placed.size() == replicas_) return placed;
  }
  return {};
}

}  // namespace cairn::master
