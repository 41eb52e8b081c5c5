// What it means when servers are away, or have to be emptied. Pure: a
// view of the metadata and of the servers in, numbers out; may run beside the core over a snapshot.
//
// Thread-safety: as the reader given.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/ids.h"
#include "master/repair/known_damage.h"
#include "master/servers/server_registry.h"
#include "master/store/meta_store.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// `gone`: servers counted as absent; of the others only dependable ones count as up. bytes_per_second: expected speed of
// copying, 0: not known.
proto::Impact ComputeImpact(const MetaReader& reader, const ServerRegistry& servers,
                            const std::set<ServerId>& gone, uint64_t bytes_per_second, const KnownDamage& damage = {});

// The same without a scan: beyond `most_chunks` it goes by the counters per replica set, and Impact.files_incomplete may be set.
// nullopt: there are more chunks, and no counters yet.
std::optional<proto::Impact> QuickImpact(const MetaReader& reader, const ServerRegistry& servers, const std::set<ServerId>& gone,
                                         uint64_t bytes_per_second, const KnownDamage& damage = {}, uint64_t most_chunks = 2000);

// Why the action should not be done without force. Empty: nothing speaks against it.
std::vector<std::string> Refusals(proto::ServerAction action, ServerId server, bool up,
                                  const proto::Impact& impact);

}  // namespace cairn::master
