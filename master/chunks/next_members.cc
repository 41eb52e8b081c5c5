#include "master/chunks/next_members.h"

#include <algorithm>

#include "master/placement/placement.h"
#include "master/runtime/term.h"
#include "master/servers/chunk_placer.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {

bool IsRemoved(const ServerRegistry& servers, ServerId server) {
  const ServerInfo* info = servers.Find(server);
  return info == nullptr || info->mode == proto::SERVER_REMOVED;
}

uint32_t MemberChooser::NextWriteQuorum(const proto::ChunkRecord& record) {
  const auto policy = PolicyOfChunk(deps_.meta, record);
  return policy.ok() ? std::min(record.write_quorum(), policy->write_quorum()) : record.write_quorum();
}

std::vector<ServerId> MemberChooser::MembersAround(const proto::ChunkRecord& record, std::vector<ServerId> keep, std::vector<ServerId> avoid) {
  PlacementRequest request;
  request.exclude = std::move(avoid);
  request.replicas = std::max<uint32_t>(record.replicas(), record.write_quorum());
  request.write_quorum = NextWriteQuorum(record);
  for (uint32_t value : record.members()) {
    if (std::find(keep.begin(), keep.end(), ServerId(value)) == keep.end()) request.exclude.emplace_back(value);
  }
  request.keep = std::move(keep);
  std::string storage_class;
  ServerSet allowed;
  if (auto policy = PolicyOfChunk(deps_.meta, record); policy.ok()) {
    storage_class = policy->storage_class();
    allowed = ServersOf(*policy);
    request.scatter_width = policy->scatter_width();
    if (auto domain = ParseFailureDomain(policy->failure_domain()); domain.ok()) request.domain = *domain;
  }
  auto placed = PlaceForWriter(request, deps_.servers.ForPlacement(storage_class, allowed), deps_.servers, deps_.meta, deps_.seeds.NextSeed());
  if (!placed.ok()) return {};
  return *placed;
}

std::vector<ServerId> MemberChooser::MembersAgain(const proto::ChunkRecord& record) {
  std::vector<ServerId> members;
  std::vector<ServerId> left;
  for (uint32_t value : record.members()) {
    members.emplace_back(value);
    if (!IsRemoved(deps_.servers, members.back())) left.push_back(members.back());
  }
  if (left.size() >= NextWriteQuorum(record)) return members;
  std::vector<ServerId> others = MembersAround(record, std::move(left));
  return others.empty() ? members : others;
}

}  // namespace cairn::master
