#include "master/core/next_members.h"

#include <algorithm>

#include "master/cluster/placement.h"
#include "master/core/core.h"
#include "master/state/queries.h"

namespace cairn::master {

bool IsRemoved(const Core& core, ServerId server) {
  const ServerInfo* info = core.servers().Find(server);
  return info == nullptr || info->mode == proto::SERVER_REMOVED;
}

uint32_t NextWriteQuorum(Core& core, const proto::ChunkRecord& record) {
  const auto policy = EffectivePolicy(core.txn(), InodeId(record.inode()));
  return policy.ok() ? std::min(record.write_quorum(), policy->write_quorum()) : record.write_quorum();
}

std::vector<ServerId> MembersAround(Core& core, const proto::ChunkRecord& record, std::vector<ServerId> keep, std::vector<ServerId> avoid) {
  PlacementRequest request;
  request.exclude = std::move(avoid);
  request.replicas = std::max<uint32_t>(record.replicas(), record.write_quorum());
  request.write_quorum = 0;
  for (uint32_t value : record.members()) {
    if (std::find(keep.begin(), keep.end(), ServerId(value)) == keep.end()) request.exclude.emplace_back(value);
  }
  request.keep = std::move(keep);
  std::string storage_class;
  if (auto policy = EffectivePolicy(core.txn(), InodeId(record.inode())); policy.ok()) {
    storage_class = policy->storage_class();
    request.scatter_width = policy->scatter_width();
    if (auto domain = ParseFailureDomain(policy->failure_domain()); domain.ok()) request.domain = *domain;
  }
  auto placed = Place(request, core.servers().ForPlacement(storage_class), core.NextSeed());
  if (!placed.ok() || placed->size() < NextWriteQuorum(core, record)) return {};
  return *placed;
}

std::vector<ServerId> MembersAgain(Core& core, const proto::ChunkRecord& record) {
  std::vector<ServerId> members;
  std::vector<ServerId> left;
  for (uint32_t value : record.members()) {
    members.emplace_back(value);
    if (!IsRemoved(core, members.back())) left.push_back(members.back());
  }
  if (left.size() >= NextWriteQuorum(core, record)) return members;
  std::vector<ServerId> others = MembersAround(core, record, std::move(left));
  return others.empty() ? members : others;
}

}  // namespace cairn::master
