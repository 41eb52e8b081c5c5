// Which servers can hold a stripe, and the commands that they get.
//
// Thread-safety: pure functions.
#pragma once

#include <vector>

#include "master/servers/server_registry.h"
#include "master/state/chunks/cold.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

// Why the servers in service cannot hold the cold data of this complete policy, with `spare` failure domains
// left over.
Status CheckColdFits(const proto::Policy& policy, const ServerRegistry& servers, uint32_t spare = 0);

// The same, unless the change from the own policy `before` leaves that question alone or turns cooling off.
Status CheckColdChange(const proto::Policy& before, const proto::PolicyResult& after,
                       const ServerRegistry& servers);

// Up to `request.replicas` servers that suit, in the policy's class and in different failure domains.
std::vector<ServerId> PlaceCopies(const proto::Policy& policy, const ServerRegistry& servers,
                                  PlacementRequest request,
                                  const std::function<bool(const PlacementServer&)>& suits, uint64_t seed);
bool InDifferentDomains(const proto::Policy& policy, const ServerRegistry& servers,
                        const std::vector<ServerId>& holders);

// `holders` by position. Those that are down are doubtful, and removed ones are left out.
proto::StripeLayout StripeLayoutAt(ChunkId chunk, Stamp stamp, const std::vector<ServerId>& holders,
                                   const ServerRegistry& servers);
proto::ChunkCommand ColdOrder(proto::ColdCommand::Kind kind, const proto::ChunkRecord& record,
                              proto::StripeLayout layout, Epoch epoch, proto::CopyUrgency urgency);
proto::ChangeFormCmd FormChange(proto::ChangeFormCmd::Kind kind, ChunkId chunk,
                                const proto::ChunkRecord& record, const std::vector<ServerId>& servers);

}  // namespace cairn::master
