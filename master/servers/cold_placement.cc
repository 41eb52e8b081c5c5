#include "master/servers/cold_placement.h"

#include <fmt/format.h>

#include <set>

#include "master/servers/policy_fit.h"

namespace cairn::master {

Status CheckColdFits(const proto::Policy& policy, const ServerRegistry& servers, uint32_t spare) {
  const ColdCode code = CodeOf(policy);
  if (code.data == 0 && policy.cold().storage_class().empty()) return Status::Ok();
  const proto::Policy cold = OnColdClass(policy);
  const uint32_t needed = (code.data == 0 ? policy.replicas() : code.fragments()) + spare;
  const uint32_t domains = FitOf(cold, servers).domains;
  if (domains >= needed) return Status::Ok();
  return {
      StatusCode::kFailedPrecondition,
      fmt::format("cold data{} needs {} {}s{}{}, and {} are in service: add servers, or change cold_code or "
                  "cold_class",
                  code.data == 0 ? "" : " at " + code.Text(), needed, policy.failure_domain(),
                  cold.storage_class().empty() ? "" : " with storage class '" + cold.storage_class() + "'",
                  spare == 0 ? "" : " to be rebuilt after a loss", domains)};
}

Status CheckColdChange(const proto::Policy& before, const proto::PolicyResult& after,
                       const ServerRegistry& servers) {
  const auto code = [](const proto::Policy& own) {
    return std::pair(own.cold().data_fragments(), own.cold().parity_fragments());
  };
  const auto demands = [](const proto::Policy& own) {
    return std::tuple(own.cold().SerializeAsString(), own.failure_domain(), own.storage_class());
  };
  const bool new_code = code(before) != code(after.own()) && after.own().cold().data_fragments() != 0;
  const bool new_demands =
      demands(before) != demands(after.own()) && after.effective().cold().after_seconds() != 0;
  return new_code || new_demands ? CheckColdFits(after.effective(), servers) : Status::Ok();
}

std::vector<ServerId> PlaceCopies(const proto::Policy& policy, const ServerRegistry& servers,
                                  PlacementRequest request,
                                  const std::function<bool(const PlacementServer&)>& suits, uint64_t seed) {
  std::vector<PlacementServer> candidates = servers.ForPlacement(policy.storage_class(), ServersOf(policy));
  for (PlacementServer& server : candidates) server.full |= !suits(server);
  request.write_quorum = 0;
  request.domain = FailureDomainOf(policy);
  request.scatter_width = policy.scatter_width();
  auto placed = Place(request, candidates, seed);
  return placed.ok() ? *std::move(placed) : std::vector<ServerId>();
}

bool InDifferentDomains(const proto::Policy& policy, const ServerRegistry& servers,
                        const std::vector<ServerId>& holders) {
  std::set<std::string> domains;
  return std::ranges::all_of(holders, [&](ServerId holder) {
    return servers.IsUp(holder) &&
           domains.insert(DomainKeyOf(*servers.Find(holder), FailureDomainOf(policy))).second;
  });
}

proto::StripeLayout StripeLayoutAt(ChunkId chunk, Stamp stamp, const std::vector<ServerId>& holders,
                                   const ServerRegistry& servers) {
  proto::StripeLayout layout;
  layout.set_chunk(chunk.value());
  *layout.mutable_stamp() = ToProto(stamp);
  for (const ServerId holder : holders) {
    proto::StripeLayout::Source* source = layout.add_sources();
    const ServerInfo* server = servers.Find(holder);
    if (server == nullptr || server->mode == proto::SERVER_REMOVED) continue;
    source->set_server(holder.value());
    source->set_address(server->address);
    source->set_doubtful(!server->up);
  }
  return layout;
}

proto::ChunkCommand ColdOrder(proto::ColdCommand::Kind kind, const proto::ChunkRecord& record,
                              proto::StripeLayout layout, Epoch epoch, proto::CopyUrgency urgency) {
  proto::ChunkCommand order;
  // A server runs one command at a time for each id: one on the replica, and one on the fragments.
  const bool of_replica = kind == proto::ColdCommand::DECODE || kind == proto::ColdCommand::SALVAGE;
  order.set_chunk(of_replica ? layout.chunk() : FragmentId(ChunkId(layout.chunk()), 0).value());
  proto::ColdCommand& cold = *order.mutable_cold();
  cold.set_kind(kind);
  cold.set_epoch(epoch.value());
  cold.set_urgency(urgency);
  *cold.mutable_layout() = std::move(layout);
  *cold.mutable_replica() = record.sealed();
  *cold.mutable_lineage() = record.lineage();
  cold.mutable_lineage()->clear_family();
  return order;
}

proto::ChangeFormCmd FormChange(proto::ChangeFormCmd::Kind kind, ChunkId chunk,
                                const proto::ChunkRecord& record, const std::vector<ServerId>& servers) {
  proto::ChangeFormCmd change;
  change.set_kind(kind);
  change.set_chunk(chunk.value());
  change.set_epoch(record.epoch());
  *change.mutable_sealed() = record.sealed();
  for (const ServerId server : servers) {
    change.add_servers(server.value());
    if (server) change.add_carriers(server.value());
  }
  return change;
}

}  // namespace cairn::master
